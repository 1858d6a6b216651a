package store

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const plainKeys = "[default]\naws_access_key_id = id\naws_secret_access_key = se/cr+et\n"

func TestCredentialsFileIsReadAsPeopleSaveIt(t *testing.T) {
	isolate(t)
	for name, text := range map[string]string{
		"capitals":     "[default]\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=se/cr+et",
		"BOM and CRLF": "\ufeff" + strings.ReplaceAll(plainKeys, "\n", "\r\n"),
		"CR":           strings.ReplaceAll(plainKeys, "\n", "\r"),
		"UTF-16":       "\xff\xfe" + strings.Join(strings.Split(plainKeys, ""), "\x00") + "\x00",
		"spaces":       " [ default ] \n\taws_access_key_id=id\u00a0 \n \n  aws_secret_access_key = se/cr+et\t\n",
		"quotes":       "#\n[profile default]\naws_access_key_id: \"id\"\naws_secret_access_key = 'se/cr+et' ; x",
		"program": "[default]\ncredential_process = /bin/cat " +
			writeFile(t, t.TempDir()+"/json", `{"Version":1,"AccessKeyId":"id","SecretAccessKey":"se/cr+et"}`),
	} {
		keys, err := (&keySource{flag: writeFile(t, t.TempDir()+"/keys", text)}).Retrieve()
		if keys.AccessKeyID != "id" || keys.SecretAccessKey != "se/cr+et" || err != nil {
			t.Errorf("%s gives %+v and %v", name, keys, err)
		}
	}
}

func TestUnusableKeysAreExplained(t *testing.T) {
	for _, c := range []struct{ variable, value, file, want string }{
		{"AWS_ACCESS_KEY_ID", "id", "", "AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not"},
		{"AWS_PROFILE", "prod", "", `AWS_PROFILE is "prod"`},
		{"AWS_PROFILE", "prod", plainKeys, "has no aws_access_key_id under [prod]"},
		{"AWS_PROFILE", "", "aws_access_key_id=id", "has no aws_access_key_id under [default]"},
		{"AWS_PROFILE", "", "[default]\naws_access_key_id=id", "aws_secret_access_key is not"},
		{"AWS_PROFILE", "", "[default]\nrole_arn=r\ncredential_source=Ec2InstanceMetadata", "is not supported"},
	} {
		home, source := isolate(t), keySource{}
		writeFile(t, home+"/.aws/config", plainKeys) // must not stand in
		t.Setenv(c.variable, c.value)
		if c.file != "" {
			source.flag = writeFile(t, home+"/keys", c.file)
		}
		_, err := source.Retrieve()
		wantError(t, err, c.want)
		if !Permanent(err) {
			t.Errorf("%v is not permanent", err)
		}
	}
}

func TestSettingsFollowTheOrderOfAWS(t *testing.T) {
	home := isolate(t)
	writeFile(t, home+"/.aws/credentials", plainKeys+"[prod]\naws_access_key_id=prod\naws_secret_access_key=s")
	writeFile(t, home+"/.aws/config", "[default]\nregion=r1\nendpoint_url=http://one.localhost\n"+
		"[profile prod]\nregion=r2\nservices=own\n[services own]\ns3 =\n  endpoint_url = http://two.localhost\n")
	var l Location
	uploads := func(host, id, region string) {
		t.Helper()
		withFake(t, l, func(t *testing.T, f *fake, s Store) {
			must(t, s.Put(t.Context(), "x", nil))
			r := f.sent(http.MethodPut)[0]
			if signed := r.Header.Get("Authorization"); r.Host != host+".localhost" ||
				!strings.Contains(signed, "Credential="+id+"/20000101/"+region+"/") {
				t.Errorf("sent %s to %s, want %s, %s and %s", signed, r.Host, host, id, region)
			}
		})
	}
	uploads("one", "id", "r1")
	t.Setenv("AWS_PROFILE", "prod\r")
	uploads("two", "prod", "r2")
	t.Setenv("AWS_ENDPOINT_URL", "http://three.localhost/\n")
	t.Setenv("AWS_ACCESS_KEY_ID", "\ufeffvariable\r\n")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s\n")
	uploads("three", "variable", "r2")
	t.Setenv("AWS_ENDPOINT_URL_S3", `"http://four.localhost"`)
	l.Credentials = writeFile(t, home+"/keys", "[prod]\naws_access_key_id=flag\naws_secret_access_key=s\nregion=r3")
	uploads("four", "flag", "r3")
	t.Setenv("AWS_REGION", " r4 ")
	writeFile(t, home+"/.aws/config", "[malformed")
	l.Endpoint = "http://five.localhost"
	uploads("five", "flag", "r4")

	t.Setenv("AWS_ENDPOINT_URL_S3", "four.localhost")
	_, err := Open(Location{URL: "s3://backups"})
	wantError(t, err, "AWS_ENDPOINT_URL_S3 must be http")
}

func TestCredentialsFileMayAppearAndChange(t *testing.T) {
	file := isolate(t) + "/keys"
	withFake(t, Location{Credentials: file}, func(t *testing.T, f *fake, s Store) {
		for operation, err := range tryAll(t, s) {
			if !Permanent(err) || errors.Is(err, ErrNotFound) || f.dials > 0 {
				t.Errorf("%s gives %v after %d connections", operation, err, f.dials)
			}
		}
		writeFile(t, file, plainKeys+"endpoint_url = http://s3.localhost")
		must(t, s.Put(t.Context(), "x", nil))
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			return !strings.Contains(r.Header.Get("Authorization"), "=new/") && refuse(w, 403, "InvalidAccessKeyId", "")
		}
		writeFile(t, file, strings.Replace(plainKeys, "= id", "= new", 1))
		wantError(t, s.Put(t.Context(), "x", nil), "key ID")
		must(t, s.Put(t.Context(), "x", nil))
	})
}

func TestTokenServiceIsAskedOnlyOnRequest(t *testing.T) {
	f := &fake{objects: map[string][]byte{}, intercept: func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/role" {
			_, _ = io.WriteString(w, `{"AccessKeyId":"role","SecretAccessKey":"s","Expiration":"2999-01-01T00:00:00Z"}`)
			return true
		}
		return !strings.Contains(r.Header.Get("Authorization"), "=role/") && refuse(w, 403, "AccessDenied", "")
	}}
	server := httptest.NewServer(f)
	defer server.Close()
	isolate(t)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.URL+"/role")
	put := func(credentials string) error {
		s, err := Open(Location{URL: "s3://backups", Endpoint: server.URL, Credentials: credentials})
		must(t, err)
		return s.Put(t.Context(), "x", nil)
	}
	wantError(t, put(""), "no keys were sent")
	must(t, put(MetadataCredentials))
}
