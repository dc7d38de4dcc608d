package rota

import "iter"

// Copies has no use any more.
type Copies struct{}

//go:fix inline
func (*Copies) Service(s *State, n Name) *Service { return s.Service(n) }

//go:fix inline
func (*Copies) Selection(s *State, n Name) *Selection { return s.Selection(n) }

//go:fix inline
func (l ServiceList) Scan(wanted func(*Service) bool) iter.Seq[*Service] { return l.Like(wanted) }

//go:fix inline
func (s *State) Table() *Table { return s.TargetSet().Table(nil) }

//go:fix inline
func (s *State) Services() []Service { return s.ServiceList().Services() }

//go:fix inline
func (s *State) AllServices() iter.Seq[*Service] { return s.ServiceList().All() }

//go:fix inline
func (s *State) ScanServices() iter.Seq[*Service] { return s.ServiceList().All() }

//go:fix inline
func (s *State) ServicesLike(wanted func(*Service) bool) iter.Seq[*Service] { return s.ServiceList().Like(wanted) }

//go:fix inline
func (s *State) CountServices() int { return s.ServiceList().Len() }

//go:fix inline
func (s *State) HasService(n Name) bool { return s.ServiceList().Has(n) }
