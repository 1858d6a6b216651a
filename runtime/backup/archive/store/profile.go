package store

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"gopkg.in/ini.v1"

	"sluice/internal/keyfile"
)

// setting is a value with the flag, variable or key that gave it. The zero setting is an unset one.
type setting struct{ value, source string }

func given(value, source string) setting {
	value = trim(value)
	if value == "" {
		return setting{}
	}
	return setting{value, source}
}

func variable(name string) setting { return given(os.Getenv(name), name) }

// trim removes what editors, Kubernetes Secrets and environment files leave around a value.
func trim(value string) string {
	value = strings.TrimSpace(keyfile.Text([]byte(value)))
	if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
		return strings.TrimSpace(value[1:last])
	}
	return value
}

// profile is the selected profile of AWS's config and credentials files.
type profile struct {
	name     string
	keysFile string             // the credentials file, if one was named
	values   map[string]setting // by key in lower case; a key nested under s3 is "s3.key"
	skipped  error              // why a file that nobody named was left out
}

// loadProfile reads the config file and then the credentials file. Only a credentials file that the flag names, or
// that the variable names in the absence of keys, must be readable.
func loadProfile(credentialsFlag string) (profile, error) {
	p := profile{name: cmp.Or(variable("AWS_PROFILE").value, "default"), values: map[string]setting{}}
	shared := variable("AWS_SHARED_CREDENTIALS_FILE").value
	switch {
	case credentialsFlag == MetadataCredentials:
	case credentialsFlag != "":
		p.keysFile = credentialsFlag
	case variable("AWS_ACCESS_KEY_ID").value == "":
		p.keysFile = shared
	}
	p.mergeIfUsable(configFile())
	if p.keysFile == "" {
		p.mergeIfUsable(sharedFile())
		return p, nil
	}
	p.forgetKeys() // a named file is the only source of keys
	if err := p.merge(p.keysFile); err != nil {
		return p, setupError{fmt.Errorf("read the credentials file: %w", err)}
	}
	return p, nil
}

func homeFile(name string) string {
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".aws", name)
}

func (p *profile) mergeIfUsable(path string) {
	if err := p.merge(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		p.skipped = err
	}
}

func (p *profile) forgetKeys() {
	for key := range p.values {
		if strings.HasPrefix(key, "aws_") || strings.HasPrefix(key, "sso_") || key == "credential_process" {
			delete(p.values, key)
		}
	}
}

// merge adds the profile's values in one file. It hides the parser's errors, which quote lines.
func (p *profile) merge(path string) error {
	text, err := keyfile.ReadText(path)
	if err != nil {
		return err
	}
	file, err := ini.LoadSources(ini.LoadOptions{InsensitiveKeys: true, AllowNestedValues: true}, []byte(text))
	if err != nil {
		return fmt.Errorf("%s is malformed: expected lines of [profile] and key = value", path)
	}
	for _, section := range file.Sections() {
		name := strings.Join(strings.Fields(section.Name()), " ")
		if name != p.name && name != "profile "+p.name {
			continue
		}
		if section.HasKey("aws_access_key_id") { // the parts of one key come from one file
			p.forgetKeys()
		}
		p.add(section, path)
		if services, err := file.GetSection("services " + p.values["services"].value); err == nil {
			p.add(services, path)
		}
	}
	return nil
}

func (p *profile) add(section *ini.Section, path string) {
	set := func(key, value string) {
		if s := given(value, key+" in "+path); s.value != "" {
			p.values[key] = s
		}
	}
	for _, key := range section.Keys() {
		set(key.Name(), key.Value())
		for _, line := range key.NestedValues() {
			name, value, _ := strings.Cut(line, "=")
			set(key.Name()+"."+strings.ToLower(trim(name)), value)
		}
	}
}

func configFile() string { return cmp.Or(variable("AWS_CONFIG_FILE").value, homeFile("config")) }

func sharedFile() string {
	return cmp.Or(variable("AWS_SHARED_CREDENTIALS_FILE").value, homeFile("credentials"))
}
