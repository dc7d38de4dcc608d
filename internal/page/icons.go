package page

import "fmt"

// icons has the shapes of states as paths in a square of 16 × 16 units, by name.
var icons = []struct{ Name, Path string }{
	{"up", "M8 2.5a5.5 5.5 0 1 0 .01 0z"},
	{"part", "M8 1.5a6.5 6.5 0 1 0 6.5 6.5H8z"},
	{"down", "M1 1h14v14H1zM4.6 3.2 3.2 4.6 6.6 8l-3.4 3.4 1.4 1.4L8 9.4l3.4 3.4 1.4-1.4L9.4 8l3.4-3.4-1.4-1.4L8 6.6z"},
	{"panic", "M8 0l8 8-8 8-8-8zM7 3.5h2v5.5H7zM7 10.5h2v2H7z"},
	{"drain", "M1 2h2v5h10V2h2v12H1z"},
	{"unknown", "M8 1a7 7 0 1 0 .01 0zM8 3a5 5 0 1 1-.01 0z"},
	{"held", "M2 1h4.5v14H2zM9.5 1H14v14H9.5z"},
	{"person", "M8 0a3.8 3.8 0 1 0 .01 0zM1 16a7 7 0 0 1 14 0z"},
	{"fail", "M8 0l8 15H0zM7 5h2v5H7zM7 11.2h2v2H7z"},
}

// iconColors are the colors of the icons in the browser's tab, which no style sheet reaches. They can be seen on light and dark tabs.
var iconColors = map[string]string{
	"up": "#1d9384", "part": "#c07f10", "down": "#d9480f", "panic": "#a94bb8", "drain": "#3b7dd8", "unknown": "#7a8892", "held": "#c07f10", "fail": "#d9480f",
}

// iconFile returns the icon for the browser's tab as an SVG file, or "" if there is none with this name.
func iconFile(name string) string {
	for _, i := range icons {
		if i.Name == name {
			return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path fill="%s" fill-rule="evenodd" d="%s"/></svg>`, iconColors[name], i.Path)
		}
	}
	return ""
}
