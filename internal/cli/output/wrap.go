package output

import (
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"
)

// In this file, room is the number of columns of the terminal, and 0 means that lines may have any width. A word is never
// broken, because it may be a key, a path or a link that the user copies.

// DefaultRoom is the width of help if that of the terminal is unknown.
const DefaultRoom = 80

// MeasureRoom returns the number of columns of the terminal behind w, or 0 if there is none.
func MeasureRoom(w io.Writer) (room int) {
	if file, ok := w.(*os.File); ok {
		room, _, _ = term.GetSize(int(file.Fd())) // fails for a pipe or a file
	}
	return max(room, 0)
}

const (
	// hang is the indentation of the lines that continue a message or a command.
	hang = "  "
	// shortLine is the width below which a line of a help text was ended on purpose.
	shortLine = 60
)

// Wrap breaks the lines of a text that are too wide. A line continues below its indentation, its bullet, or the text that
// follows a label and two spaces. An indented command continues after a backslash.
func Wrap(text string, room int) string {
	if room == 0 {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = wrapLine(line, room)
	}
	return strings.Join(lines, "\n")
}

// WrapMessage breaks one message, and indents the lines that continue it.
func WrapMessage(message string, room int) string {
	if room == 0 || width(message) <= room {
		return message
	}
	return fillProse("", message, hang, room)
}

// Reflow is Wrap for a text whose paragraphs were broken for a wider terminal.
func Reflow(text string, room int) string {
	if room == 0 {
		return text
	}
	var out []string
	for lines := strings.Split(text, "\n"); len(lines) > 0; {
		paragraph := takeParagraph(lines)
		lines = lines[len(paragraph):]
		joined, widest := paragraph[0], width(paragraph[0])
		for _, line := range paragraph[1:] {
			joined, widest = joined+" "+strings.TrimSpace(line), max(widest, width(line))
		}
		if widest <= room {
			out = append(out, paragraph...)
		} else {
			out = append(out, wrapLine(spaceChoices(joined, room), room))
		}
	}
	return strings.Join(out, "\n")
}

// spaceChoices lets a long list of values, such as {a|b}, be broken between the values.
func spaceChoices(line string, room int) string {
	for word := range strings.FieldsSeq(line) {
		if strings.Contains(word, "{") && width(word) > room/2 && !isCommand(line) {
			line = strings.Replace(line, word, strings.ReplaceAll(word, "|", " | "), 1)
		}
	}
	return line
}

// takeParagraph returns the first line with those that continue it.
func takeParagraph(lines []string) []string {
	lead, _ := splitLead(lines[0])
	isIndentedLine := lead != "" && strings.TrimSpace(lead) == ""
	if isIndentedLine || isCommand(lines[0]) {
		return lines[:1]
	}
	n := 1
	for ; n < len(lines) && width(lines[n-1]) >= shortLine; n++ {
		indent, rest := splitIndent(lines[n])
		if rest == "" || len(indent) != width(lead) {
			break
		}
	}
	return lines[:n]
}

func splitIndent(line string) (indent, rest string) {
	rest = strings.TrimLeft(line, " ")
	return line[:len(line)-len(rest)], rest
}

// splitLead separates the indentation and any bullet or label from the text of a line.
func splitLead(line string) (lead, text string) {
	_, text = splitIndent(line)
	if _, described, hasLabel := strings.Cut(text, "  "); hasLabel {
		text = strings.TrimLeft(described, " ")
	} else {
		text = strings.TrimPrefix(text, "- ")
	}
	return line[:len(line)-len(text)], text
}

func isCommand(line string) bool {
	indent, rest := splitIndent(line)
	if _, last, isPiped := strings.Cut(rest, " | "); isPiped && startsWithProgram(last) {
		rest = last
	}
	return indent != "" && startsWithProgram(rest)
}

func startsWithProgram(text string) bool {
	program, rest, _ := strings.Cut(text, " ")
	return (program == "mqadmin" || program == "vmq-admin" || program == "broker") && !strings.HasPrefix(rest, " ")
}

func wrapLine(line string, room int) string {
	if width(line) <= room {
		return line
	}
	indent, rest := splitIndent(line)
	if isCommand(line) {
		return WrapCommand(indent, rest, room)
	}
	lead, text := splitLead(line)
	if hasLongLabel := len(lead) > len(indent)+len("- ") && room-width(lead) < narrowest; hasLongLabel {
		below := indent + hang + hang
		return Fill(indent, strings.TrimSpace(lead), indent, room) + "\n" + fillProse(below, text, below, room)
	}
	return fillProse(lead, text, strings.Repeat(" ", width(lead)), room)
}

// fillProse is Fill, but gives a command at the end of the text its own line.
func fillProse(lead, text, indent string, room int) string {
	prose, command := SplitCommand(text)
	if command == "" {
		return Fill(lead, text, indent, room)
	}
	return Fill(lead, prose, indent, room) + "\n" + WrapCommand(indent+hang, command, room)
}

// SplitCommand separates a command from the sentence that introduces it, as in "To list them, run: mqadmin cluster show".
// If the text does not end in this way, command is empty.
func SplitCommand(text string) (prose, command string) {
	at := max(strings.LastIndex(text, ": mqadmin "), strings.LastIndex(text, ": vmq-admin "))
	if at < 0 {
		return text, ""
	}
	prose, command = text[:at+1], text[at+2:]
	isLabel := !strings.Contains(prose, " ") // as in "error: mqadmin cannot …"
	goesOn := strings.Contains(command, "; ") || strings.Contains(command, ", ") || strings.Contains(command, ". ")
	if isLabel || goesOn {
		return text, ""
	}
	return prose, command
}

// Fill breaks a text at spaces. The first line begins with lead, and the others with indent.
func Fill(lead, text, indent string, room int) string {
	return joinWords(lead, strings.Split(text, " "), "\n"+indent, len(indent), room)
}

// WrapCommand indents a command, and breaks it with backslashes, so that it can still be pasted into a shell.
func WrapCommand(indent, command string, room int) string {
	if room == 0 || len(indent)+width(command) <= room {
		return indent + command
	}
	// A backslash continues no line in quotes or in a comment, so each of them is a single word, like a <placeholder>.
	words := regexp.MustCompile(`#.*|(?:<\w[\w ]*>|'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+`).FindAllString(command, -1)
	return joinWords(indent, words, " \\\n"+indent+hang, len(indent+hang), room-len(` \`))
}

// joinWords separates words by spaces, or by lineBreak if the line is full. After a break, indent columns are used.
func joinWords(lead string, words []string, lineBreak string, indent, room int) string {
	var b strings.Builder
	b.WriteString(lead)
	used := width(lead)
	for i, word := range words {
		w := width(word)
		switch {
		case i == 0:
		case room > 0 && used+1+w > room:
			b.WriteString(lineBreak)
			used = indent
		default:
			b.WriteByte(' ')
			used++
		}
		b.WriteString(word)
		used += w
	}
	return b.String()
}

// Screen collects text for a terminal. WriteSections fits its tables to a Screen.
type Screen struct {
	strings.Builder
	Room int
	// KeepsColumns is as in Table.KeepColumns.
	KeepsColumns bool
}
