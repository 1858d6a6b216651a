# Edits the output of protoc-gen-go so that it registers nothing globally. Run gofmt afterwards.
/^\tprotoimpl "/i\
	protoregistry "google.golang.org/protobuf/reflect/protoregistry"\
	protofile "sluice/server/rpc/protofile"
/File: protoimpl.DescBuilder{/a\
			FileRegistry: protofile.Unregistered{},
/^\t\tGoTypes: /i\
		TypeRegistry: new(protoregistry.Types),
