package syntax

// Fields returns the names of the fields in the constructors that a script assigns to a variable: a and b for
// "variable = {a = 1, b = f}". At run time a field whose value is nil cannot be told from a missing one. source must be
// free of syntax errors.
func Fields(source, variable string) []string {
	tokens := (&scanner{src: source, line: 1}).tokens()
	var names []string
	depth := 0 // of braces within such a constructor
	for i, t := range tokens {
		switch {
		case t.kind == "{" && (depth > 0 || i >= 2 && tokens[i-1].kind == "=" && tokens[i-2].kind == kindName && tokens[i-2].text == variable):
			depth++
		case t.kind == "}" && depth > 0:
			depth--
		case t.kind == kindName && depth == 1 && tokens[i+1].kind == "=" && (tokens[i-1].kind == "{" || tokens[i-1].kind == ","):
			names = append(names, t.text)
		}
	}
	return names
}
