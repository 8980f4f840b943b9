package console

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"net/url"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// This file has the questions that need a dry run, and so cannot be a part of a page.

const (
	// questionField has the form that a question is about, with the bounds of that question.
	questionField = "question"
	// laterField is the check box with which a person includes the work that arrives after the question.
	laterField = "include_later"
)

var errStaleQuestion = status.Error(codes.InvalidArgument, "the question belongs to another login or another cluster cookie; begin the action again")

// question says what an action would do.
type question struct {
	Lines, Warnings []string
	// OffersLater: the action cannot spare what arrives after the question, so on a busy queue it would ask for ever.
	OffersLater bool
	// bounds replace fields of the form, and limit the action to what the question has shown.
	bounds url.Values
}

// preview makes a dry run of an action.
func (a action) preview(r *request) (any, error) {
	trial := *r
	trial.conn = effect.WithDryRun(r.conn)
	return a.call(&trial)
}

// newQuestion describes the response of a dry run. Its numbers replace the ceilings of the form.
func (r *request) newQuestion(preview any) *question {
	report := effect.Read(preview)
	q := &question{Lines: []string{summarize(report.Counts, true)}, Warnings: report.Warnings, bounds: url.Values{}}
	for _, f := range report.Failures {
		q.Warnings = append(q.Warnings, "the numbers do not include "+f.GetNode()+": "+describeFailure(f))
	}
	for _, ceiling := range r.PostForm[ceilingField] {
		key, _, _ := strings.Cut(ceiling, "=")
		q.bounds.Add(ceilingField, key+"="+strconv.FormatUint(report.Counts[key], 10))
	}
	return q
}

// askOnWarnings asks only if a dry run has warnings.
func askOnWarnings(r *request, a action) (*question, error) {
	if r.isConfirmed {
		return nil, nil
	}
	preview, err := a.preview(r)
	if err != nil || len(effect.Read(preview).Warnings) == 0 {
		return nil, err
	}
	return r.newQuestion(preview), nil
}

// askAgain is for an action that would exceed a ceiling or the mark of its form.
func (a action) askAgain(r *request) (*question, error) {
	if a.endsQueue != nil {
		q, _, err := a.askWithNewBounds(r)
		return q, err
	}
	preview, err := a.preview(r)
	if err != nil {
		return nil, err
	}
	return r.newQuestion(preview), nil
}

func (s *Console) newQuestionCipher() cipher.AEAD {
	key := sha256.Sum256([]byte(s.sign("question")))
	block, _ := aes.NewCipher(key[:])              // the size of the key is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // the block is one of AES
	return aead
}

// sealQuestion returns the value of questionField. It is encrypted, because a form may have a secret that no page must show.
func (s *Console) sealQuestion(r *request, q *question) string {
	form := r.withBounds(q.bounds).PostForm
	sealed := s.newQuestionCipher().Seal(nil, nil, []byte(form.Encode()), []byte(r.token+r.URL.Path))
	return base64.RawURLEncoding.EncodeToString(sealed)
}

// openQuestion replaces the answer to a question with the form that the question was about. It leaves any other form alone.
func (s *Console) openQuestion(r *request) error {
	if !r.PostForm.Has(questionField) {
		return nil
	}
	sealed, err := base64.RawURLEncoding.DecodeString(r.PostForm.Get(questionField))
	if err != nil {
		return errStaleQuestion
	}
	plain, err := s.newQuestionCipher().Open(nil, nil, sealed, []byte(r.token+r.URL.Path))
	if err != nil {
		return errStaleQuestion
	}
	form, _ := url.ParseQuery(string(plain)) // sealQuestion has encoded it
	if r.PostForm.Has(laterField) {
		form.Del(ceilingField)
		form.Del(arrivalsField)
		form.Del(markField)
	}
	r.PostForm, r.isConfirmed = form, true
	return nil
}
