package console

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// This file turns the findings of doctor into the cards of the overview.

// card is a problem with those that have the same kind and the same remedy, such as on other nodes.
type card struct {
	doctor.Problem
	Similar []doctor.Problem
}

// problemList has cards, the most severe first.
type problemList []card

func listCards(problems []doctor.Problem) (cards problemList) {
	for _, p := range problems {
		links := linkSteps(p.Steps)
		i := slices.IndexFunc(cards, func(c card) bool { return c.Kind() == p.Kind() && slices.Equal(linkSteps(c.Steps), links) })
		if i < 0 || len(links) == 0 {
			cards = append(cards, card{Problem: p})
		} else {
			cards[i].Similar = append(cards[i].Similar, p)
		}
	}
	return cards
}

// shownProblems is the number of problems that the overview shows without a click.
const shownProblems = 3

// Worst returns the problems that are shown without a click.
func (l problemList) Worst() problemList { return l[:min(len(l), shownProblems)] }

// Others returns the problems that are not among the worst.
func (l problemList) Others() problemList { return l[len(l.Worst()):] }

// incident is the card for the nodes that are down.
type incident struct {
	doctor.Incident
	// Text is one sentence with the cause and the held work.
	Text string
}

// findIncident returns nil and all problems if no node is down.
func findIncident(problems []doctor.Problem, held heldWork) (*incident, problemList) {
	found, unrelated := doctor.SplitIncident(problems)
	if len(found.Causes) == 0 {
		return nil, listCards(unrelated)
	}
	text, pronoun := found.Causes[0].Text, "it"
	if others := int64(len(found.Causes) - 1); others > 0 {
		text, pronoun = text+", "+display.CountOf(others, "other node")+" cannot be reached either", "them"
	}
	switch n := held.Count(); {
	case n == 1:
		text += ", and " + held.Describe() + " waits for " + pronoun
	case n > 1:
		text += ", and " + held.Describe() + " wait for " + pronoun
	case len(held) > 0:
		text += ", and work waits for " + pronoun
	}
	return &incident{found, text + "."}, listCards(unrelated)
}

// describeProblem returns the text of a problem, with the meanings of any reasons of losses.
func describeProblem(p doctor.Problem) string {
	if p.Kind() == finding.EarlierLosses || p.Kind() == finding.PublishersRefused {
		return explainLosses(p.Text)
	}
	return separateDigits(p.Text)
}

// explainProblem returns the advice for a problem.
func explainProblem(p doctor.Problem) string {
	if p.Kind() == finding.PublishersRefused { // its help explains the reasons that describeProblem has replaced
		return "Their programs may not have noticed it. If there was no room, the log names the queue, the group or the node."
	}
	return reword(p.Help)
}
