package proximity

import "math"

// Point is a place on the earth, as a vector whose length is unit.
//
// Nodes on different processors must make the same sites of one file. Floating point would not ensure that: Go fuses multiplications and additions on
// some of them, also inside math.Sin. So all calculations use integers.
type Point struct{ x, y, z int64 }

const (
	unit      = 1 << 30
	pi        = 3373259426 // times unit
	degree    = 1000       // angles count in thousandths, about 100 m
	halfTurn  = 180 * degree
	sineTerms = 10 // the next term of the series is below 1/unit
)

// At returns the point with a latitude from -90 to 90 and a longitude from -180 to 180.
func At(latitude, longitude float64) Point {
	lat, lon := int64(math.Round(latitude*degree)), int64(math.Round(longitude*degree)) // IEEE 754 defines the result of one multiplication
	return Point{cos(lat) * cos(lon) / unit, cos(lat) * sin(lon) / unit, sin(lat)}
}

// sin takes an angle of at most a half turn in either direction.
func sin(angle int64) int64 {
	if angle < 0 {
		return -sin(-angle)
	}
	x := min(angle, halfTurn-angle) * pi / halfTurn
	sum, term := int64(0), x
	for n := int64(2); n <= 2*sineTerms; n += 2 {
		sum, term = sum+term, -term*x/unit*x/unit/(n*(n+1))
	}
	return sum
}

func cos(angle int64) int64 { return sin(halfTurn/2 - max(angle, -angle)) }

// distance is the square of the straight line to q. It sorts points like the distance on the surface.
func (p Point) distance(q Point) int64 {
	x, y, z := p.x-q.x, p.y-q.y, p.z-q.z
	return x*x + y*y + z*z
}
