import com.google.common.util.concurrent.Uninterruptibles;
import com.google.protobuf.ByteString;
import com.google.protobuf.UnknownFieldSet;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptors;
import io.grpc.EquivalentAddressGroup;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolver;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.netty.NettyChannelBuilder;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * A worker on grpc-java. The package's Go comment describes its variables and output. It needs no generated code,
 * because it builds and reads messages by the field numbers of etcd's rpc.proto.
 */
public class Worker {
  static final String NAME = System.getenv("WORKER");
  static final String KEY = "/" + NAME + "/key";
  /** The range of the worker's prefix, which has the same fields in a read and in a watch. */
  static final ByteString PREFIX = field(1, "/" + NAME + "/").concat(field(2, "/" + NAME + "0"));
  static Channel channel;

  public static void main(String[] args) throws Exception {
    channel = NettyChannelBuilder.forTarget("members")
        .nameResolverFactory(resolver(System.getenv("ENDPOINTS").split(",")))
        .defaultLoadBalancingPolicy(System.getenv("POLICY"))
        .usePlaintext()
        // Without pings, the library waits forever for a member that completes no handshake.
        .keepAliveTime(10, TimeUnit.SECONDS)
        .keepAliveTimeout(10, TimeUnit.SECONDS)
        .keepAliveWithoutCalls(true)
        .build();
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    new Thread(Worker::work).start();
    System.in.readAllBytes();
    System.exit(0);
  }

  static void work() {
    logIn(System.getenv("PASSWORD"));
    ByteString listing = call("KV/Range", PREFIX);
    report("listed", values(listing, 2).getLengthDelimitedList().stream().mapToInt(kv -> child(kv, 5).size()).sum());
    watch(number(child(listing, 1), 3) + 1);
    long lease = number(call("Lease/LeaseGrant", field(1, 60)), 2);
    call("KV/Put", field(1, "/held/" + NAME), field(3, lease));
    call("v3lockpb.Lock/Lock", field(1, "/locks/" + NAME), field(2, lease));
    for (int turn = 0; ; turn++) {
      try {
        swap();
        if (turn % 4 == 0) {
          report("renewed", number(call("Lease/LeaseKeepAlive", field(1, lease)), 3));
        }
      } catch (StatusRuntimeException error) {
        report("failed", error.getStatus());
      }
      Uninterruptibles.sleepUninterruptibly(200, TimeUnit.MILLISECONDS);
    }
  }

  static void logIn(String password) {
    if (password.isEmpty()) {
      return;
    }
    String token = child(call("Auth/Authenticate", field(1, "app"), field(2, password)), 2).toStringUtf8();
    var headers = new Metadata();
    headers.put(Metadata.Key.of("token", Metadata.ASCII_STRING_MARSHALLER), token);
    channel = ClientInterceptors.intercept(channel, MetadataUtils.newAttachHeadersInterceptor(headers));
  }

  static void swap() {
    long revision = number(child(call("KV/Range", field(1, KEY)), 2), 3);
    report("got", revision);
    ByteString unchanged = field(2, 2).concat(field(3, KEY)).concat(field(6, revision));
    ByteString put = field(2, field(1, KEY).concat(field(2, "v")));
    ByteString result = call("KV/Txn", field(1, unchanged), field(2, put));
    if (number(result, 2) == 1) {
      report("put", number(child(result, 1), 3));
    } else {
      report("refused", revision);
    }
  }

  /** Watches the prefix from a revision on, and resumes whenever the stream ends. */
  static void watch(long start) {
    var call = channel.newCall(method("Watch/Watch", MethodDescriptor.MethodType.BIDI_STREAMING), CallOptions.DEFAULT);
    call.start(new ClientCall.Listener<ByteString>() {
      long next = start;

      @Override
      public void onMessage(ByteString response) {
        if (number(response, 4) == 1) {
          report("failed", "watch: canceled: " + child(response, 6).toStringUtf8());
          if (number(response, 3) == 1) {
            call.cancel("refused", null);
          }
        }
        for (ByteString event : values(response, 11).getLengthDelimitedList()) {
          if (number(event, 1) == 1) {
            report("deleted", child(child(event, 3), 5).size());
          } else {
            report("event", number(child(event, 2), 4));
          }
          next = number(child(event, 2), 3) + 1;
        }
      }

      @Override
      public void onClose(Status status, Metadata trailers) {
        report("failed", "watch: " + status);
        CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS).execute(() -> watch(next));
      }
    }, new Metadata());
    call.request(Integer.MAX_VALUE);
    call.sendMessage(field(1, PREFIX.concat(field(3, start)).concat(field(6, 1))));
  }

  static void report(String kind, Object value) {
    System.out.println(kind + " " + value.toString().replace('\n', ' '));
  }

  static ByteString call(String name, ByteString... fields) {
    return ClientCalls.blockingUnaryCall(channel, method(name, MethodDescriptor.MethodType.UNARY),
        CallOptions.DEFAULT.withDeadlineAfter(60, TimeUnit.SECONDS), ByteString.copyFrom(List.of(fields)));
  }

  static MethodDescriptor<ByteString, ByteString> method(String name, MethodDescriptor.MethodType type) {
    var bytes = new MethodDescriptor.Marshaller<ByteString>() {
      public InputStream stream(ByteString message) {
        return message.newInput();
      }

      public ByteString parse(InputStream stream) {
        try {
          return ByteString.readFrom(stream);
        } catch (IOException error) {
          throw new UncheckedIOException(error);
        }
      }
    };
    String fullName = name.contains(".") ? name : "etcdserverpb." + name;
    return MethodDescriptor.newBuilder(bytes, bytes).setType(type).setFullMethodName(fullName).build();
  }

  static ByteString field(int tag, long value) {
    return UnknownFieldSet.newBuilder()
        .addField(tag, UnknownFieldSet.Field.newBuilder().addVarint(value).build()).build().toByteString();
  }

  static ByteString field(int tag, ByteString value) {
    return UnknownFieldSet.newBuilder().mergeLengthDelimitedField(tag, value).build().toByteString();
  }

  static ByteString field(int tag, String value) {
    return field(tag, ByteString.copyFromUtf8(value));
  }

  static UnknownFieldSet.Field values(ByteString message, int tag) {
    try {
      return UnknownFieldSet.parseFrom(message).getField(tag);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static long number(ByteString message, int tag) {
    return values(message, tag).getVarintList().stream().findFirst().orElse(0L);
  }

  static ByteString child(ByteString message, int tag) {
    return values(message, tag).getLengthDelimitedList().stream().findFirst().orElse(ByteString.EMPTY);
  }

  /** Resolves every target to the given endpoints, in their order. */
  static NameResolver.Factory resolver(String[] endpoints) {
    var addresses = new ArrayList<EquivalentAddressGroup>();
    for (String endpoint : endpoints) {
      String[] parts = endpoint.split(":");
      addresses.add(new EquivalentAddressGroup(new InetSocketAddress(parts[0], Integer.parseInt(parts[1]))));
    }
    return new NameResolver.Factory() {
      public String getDefaultScheme() {
        return "members";
      }

      public NameResolver newNameResolver(URI target, NameResolver.Args args) {
        return new NameResolver() {
          public String getServiceAuthority() {
            return "members";
          }

          public void start(Listener2 listener) {
            listener.onResult(ResolutionResult.newBuilder().setAddresses(addresses).build());
          }

          public void shutdown() {}
        };
      }
    };
  }
}
