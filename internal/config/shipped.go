package config

// listShippedValues returns the values with which a new installation departs from the defaults. The shipped configuration files
// contain them. The defaults stay those of VerneMQ, so that an existing file keeps its meaning.
func listShippedValues() map[string]string {
	values := map[string]string{"retry_interval": "0"}
	for _, key := range ListAutoKeys() {
		values[key] = Auto
	}
	return values
}

// chooseShippedValues gives a broker without a file the values of a new installation.
func (b *builder) chooseShippedValues() {
	if b.c.hasFile {
		return
	}
	for key, value := range listShippedValues() {
		b.setDefault(key, value)
	}
}

// forgetShippedValues removes those values from the image's settings, so that a mounted file of VerneMQ keeps its meaning.
func (k *container) forgetShippedValues() {
	for key, value := range listShippedValues() {
		if !k.isChosen(key) && k.image[key] == value {
			delete(k.c.entries, key)
		}
	}
}
