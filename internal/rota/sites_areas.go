package rota

import (
	"fmt"
	"strings"
)

// Area is a continent in words (europe), a country (GB, ISO 3166-1), a region (US-CA, ISO 3166-2), or AreaDefault.
type Area string

// AreaDefault has the clients that are in no other network or area.
const AreaDefault Area = "default"

// ParseArea reads a continent, a country, a region or "default", in upper or lower case. Two letters are always a country.
func ParseArea(text string) (Area, error) {
	if word := Area(strings.ToLower(text)); word == AreaDefault || word.ContinentCode() != "" {
		return word, nil
	}
	code := strings.ToUpper(text)
	country, region, isRegion := strings.Cut(code, "-")
	known := Area(country).Continent() != ""
	switch {
	case known && isRegion && (region == "" || len(region) > 3 || strings.Trim(region, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") != ""):
		return "", fmt.Errorf("%q is no region: want its code of ISO 3166-2, such as US-CA", text)
	case known:
		return Area(code), nil
	case ContinentOfCode(code) != "":
		return "", fmt.Errorf("%q is no country: for the continent write %s", text, ContinentOfCode(code))
	case country == "UK":
		return "", fmt.Errorf("%q has no country code: for the United Kingdom write GB", text)
	}
	var words []string
	for _, c := range continents {
		words = append(words, string(c.area))
		for _, entry := range c.countries {
			if strings.EqualFold(entry[3:], strings.ReplaceAll(text, "-", " ")) {
				return "", fmt.Errorf("%q is the name of a country: write its code %s", text, entry[:2])
			}
		}
	}
	return "", fmt.Errorf("%q is unknown: want a network (10.0.0.0/8), a country (GB), a region (US-CA), a continent (%s) or default", text, strings.Join(words, ", "))
}

// country returns the name and the continent of a country, or of the country of a region.
func (a Area) country() (name string, continent Area) {
	code, _, _ := strings.Cut(string(a), "-")
	for _, c := range continents {
		for _, entry := range c.countries {
			if entry[:2] == code {
				return entry[3:], c.area
			}
		}
	}
	return "", ""
}

// Describe returns the area in English: "Namibia", "North America", "region CA of United States".
func (a Area) Describe() string {
	for _, c := range continents {
		if c.area == a {
			return c.name
		}
	}
	switch name, _ := a.country(); {
	case a == AreaDefault:
		return "all other clients"
	case name == "":
		return string(a)
	case len(a) > 2:
		return "region " + string(a[3:]) + " of " + name
	default:
		return name
	}
}

// Continent returns the continent of a country or a region, and "" for other areas.
func (a Area) Continent() Area {
	_, continent := a.country()
	return continent
}

// ContinentCode returns the two letters that databases and providers have for a continent, and "" for other areas.
func (a Area) ContinentCode() string {
	for _, c := range continents {
		if c.area == a {
			return c.code
		}
	}
	return ""
}

// ContinentOfCode is the reverse of ContinentCode. It returns "" for an unknown code.
func ContinentOfCode(code string) Area {
	for _, c := range continents {
		if c.code == code {
			return c.area
		}
	}
	return ""
}

// continents has the countries of ISO 3166-1, and Kosovo, each as its code and its name. A database that names the continent of an address comes first.
var continents = [...]struct {
	area       Area
	code, name string
	countries  []string
}{
	{"africa", "AF", "Africa", []string{
		"AO Angola", "BF Burkina Faso", "BI Burundi", "BJ Benin", "BW Botswana", "CD DR Congo", "CF Central African Republic", "CG Congo",
		"CI Côte d'Ivoire", "CM Cameroon", "CV Cape Verde", "DJ Djibouti", "DZ Algeria", "EG Egypt", "EH Western Sahara", "ER Eritrea", "ET Ethiopia",
		"GA Gabon", "GH Ghana", "GM Gambia", "GN Guinea", "GQ Equatorial Guinea", "GW Guinea-Bissau", "KE Kenya", "KM Comoros", "LR Liberia", "LS Lesotho",
		"LY Libya", "MA Morocco", "MG Madagascar", "ML Mali", "MR Mauritania", "MU Mauritius", "MW Malawi", "MZ Mozambique", "NA Namibia", "NE Niger",
		"NG Nigeria", "RE Réunion", "RW Rwanda", "SC Seychelles", "SD Sudan", "SH St Helena", "SL Sierra Leone", "SN Senegal", "SO Somalia",
		"SS South Sudan", "ST Sao Tome and Principe", "SZ Eswatini", "TD Chad", "TG Togo", "TN Tunisia", "TZ Tanzania", "UG Uganda", "YT Mayotte",
		"ZA South Africa", "ZM Zambia", "ZW Zimbabwe",
	}},
	{"antarctica", "AN", "Antarctica", []string{
		"AQ Antarctica", "BV Bouvet Island", "GS South Georgia and the South Sandwich Islands", "HM Heard Island and McDonald Islands",
		"TF French Southern Territories",
	}},
	{"asia", "AS", "Asia", []string{
		"AE United Arab Emirates", "AF Afghanistan", "AM Armenia", "AZ Azerbaijan", "BD Bangladesh", "BH Bahrain", "BN Brunei", "BT Bhutan",
		"CC Cocos (Keeling) Islands", "CN China", "GE Georgia", "HK Hong Kong", "ID Indonesia", "IL Israel", "IN India", "IO British Indian Ocean Territory",
		"IQ Iraq", "IR Iran", "JO Jordan", "JP Japan", "KG Kyrgyzstan", "KH Cambodia", "KP North Korea", "KR South Korea", "KW Kuwait", "KZ Kazakhstan",
		"LA Laos", "LB Lebanon", "LK Sri Lanka", "MM Myanmar", "MN Mongolia", "MO Macau", "MV Maldives", "MY Malaysia", "NP Nepal", "OM Oman",
		"PH Philippines", "PK Pakistan", "PS Palestine", "QA Qatar", "SA Saudi Arabia", "SG Singapore", "SY Syria", "TH Thailand", "TJ Tajikistan",
		"TM Turkmenistan", "TR Turkey", "TW Taiwan", "UZ Uzbekistan", "VN Vietnam", "YE Yemen",
	}},
	{"europe", "EU", "Europe", []string{
		"AD Andorra", "AL Albania", "AT Austria", "AX Åland Islands", "BA Bosnia and Herzegovina", "BE Belgium", "BG Bulgaria", "BY Belarus",
		"CH Switzerland", "CY Cyprus", "CZ Czech Republic", "DE Germany", "DK Denmark", "EE Estonia", "ES Spain", "FI Finland", "FO Faroe Islands",
		"FR France", "GB United Kingdom", "GG Guernsey", "GI Gibraltar", "GR Greece", "HR Croatia", "HU Hungary", "IE Ireland", "IM Isle of Man",
		"IS Iceland", "IT Italy", "JE Jersey", "LI Liechtenstein", "LT Lithuania", "LU Luxembourg", "LV Latvia", "MC Monaco", "MD Moldova", "ME Montenegro",
		"MK North Macedonia", "MT Malta", "NL Netherlands", "NO Norway", "PL Poland", "PT Portugal", "RO Romania", "RS Serbia", "RU Russia", "SE Sweden",
		"SI Slovenia", "SJ Svalbard and Jan Mayen", "SK Slovakia", "SM San Marino", "UA Ukraine", "VA Vatican City", "XK Kosovo",
	}},
	{"north-america", "NA", "North America", []string{
		"AG Antigua and Barbuda", "AI Anguilla", "AW Aruba", "BB Barbados", "BL St Barthelemy", "BM Bermuda", "BQ Caribbean Netherlands", "BS Bahamas",
		"BZ Belize", "CA Canada", "CR Costa Rica", "CU Cuba", "CW Curaçao", "DM Dominica", "DO Dominican Republic", "GD Grenada", "GL Greenland",
		"GP Guadeloupe", "GT Guatemala", "HN Honduras", "HT Haiti", "JM Jamaica", "KN St Kitts and Nevis", "KY Cayman Islands", "LC St Lucia",
		"MF St Martin", "MQ Martinique", "MS Montserrat", "MX Mexico", "NI Nicaragua", "PA Panama", "PM St Pierre and Miquelon", "PR Puerto Rico",
		"SV El Salvador", "SX Sint Maarten", "TC Turks and Caicos Islands", "TT Trinidad and Tobago", "US United States", "VC St Vincent",
		"VG British Virgin Islands", "VI US Virgin Islands",
	}},
	{"oceania", "OC", "Oceania", []string{
		"AS American Samoa", "AU Australia", "CK Cook Islands", "CX Christmas Island", "FJ Fiji", "FM Micronesia", "GU Guam", "KI Kiribati",
		"MH Marshall Islands", "MP Northern Mariana Islands", "NC New Caledonia", "NF Norfolk Island", "NR Nauru", "NU Niue", "NZ New Zealand",
		"PF French Polynesia", "PG Papua New Guinea", "PN Pitcairn", "PW Palau", "SB Solomon Islands", "TK Tokelau", "TL East Timor", "TO Tonga",
		"TV Tuvalu", "UM US minor outlying islands", "VU Vanuatu", "WF Wallis and Futuna", "WS Samoa",
	}},
	{"south-america", "SA", "South America", []string{
		"AR Argentina", "BO Bolivia", "BR Brazil", "CL Chile", "CO Colombia", "EC Ecuador", "FK Falkland Islands", "GF French Guiana", "GY Guyana",
		"PE Peru", "PY Paraguay", "SR Suriname", "UY Uruguay", "VE Venezuela",
	}},
}
