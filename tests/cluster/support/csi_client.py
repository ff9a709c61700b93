"""A CSI client on the gRPC library for Python. Messages are dictionaries in the JSON form of protobuf.

Debian installs that library only for its own interpreter, so the calls run in a child process."""
import json, os, subprocess, sys, tempfile

from harness import PATIENCE, REPOSITORY, check, run


class Client:
    def __init__(self, path):
        self.child = subprocess.Popen(["/usr/bin/python3", "-B", __file__, path], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def send(self, method, request):
        """@request may also be an encoded message, in hexadecimal."""
        print(json.dumps([method, request]), file=self.child.stdin, flush=True)

    def receive(self):
        """The name of the status, and the reply or the error message."""
        line = self.child.stdout.readline()
        check(line, "the gRPC client failed; it needs python3-grpcio and python3-protobuf")
        return json.loads(line)

    def attempt(self, method, **request):
        self.send(method, request)
        return self.receive()

    def call(self, method, expect="OK", **request):
        status, reply = self.attempt(method, **request)
        check(status == expect, "%s %.500s: expected %s, got %s: %s" % (method, request, expect, status, reply))
        return reply

    def close(self):
        self.child.communicate()


def capability(mode="MULTI_NODE_MULTI_WRITER", **mount):
    return {"mount": mount, "access_mode": {"mode": mode}}


def perform_calls(path):
    import grpc
    from google.protobuf import descriptor_pb2, json_format, message_factory

    with tempfile.NamedTemporaryFile() as f:
        run("protoc-c", "--descriptor_set_out=" + f.name, "csi.proto", cwd=os.path.join(REPOSITORY, "volumes/csi"))
        files = descriptor_pb2.FileDescriptorSet.FromString(f.read()).file
    types = message_factory.GetMessages(files)
    methods = {method.name: (service.name, method.input_type[1:], method.output_type[1:])
               for service in files[0].service for method in service.method}
    # Like older clients in Go, this one sends the path of the socket as :authority.
    channel = grpc.insecure_channel("unix://" + path, [("grpc.default_authority", path), ("grpc.enable_http_proxy", 0),
                                                      ("grpc.initial_reconnect_backoff_ms", 100)])
    for line in sys.stdin:
        method, request = json.loads(line)
        service, request_type, reply_type = methods.get(method, ("Node", "csi.Empty", "csi.Empty"))
        package = "pluginregistration" if service == "Registration" else "csi.v1"
        encoded = (bytes.fromhex(request) if isinstance(request, str) else
                   json_format.ParseDict(request, types[request_type]()).SerializeToString())
        try:
            reply = channel.unary_unary("/%s.%s/%s" % (package, service, method))(
                encoded, timeout=40 * PATIENCE, wait_for_ready=True)
            result = "OK", json_format.MessageToDict(types[reply_type].FromString(reply),
                                                     preserving_proto_field_name=True)
        except grpc.RpcError as error:
            result = error.code().name, error.details()
        print(json.dumps(result), flush=True)


if __name__ == "__main__":
    perform_calls(sys.argv[1])
