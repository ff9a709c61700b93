"""The commands of the manual on a real kubelet and API server. No package contains the CSI sidecars, so
the test makes their calls, with the permissions that the manifest gives them."""
import contextlib

import kubernetes
from csi_client import Client, capability
from harness import check, nothing, test
from kubernetes import await_success, get, quote
from testbed import cluster, code_blocks, require

SIDECAR = "kubectl --as system:serviceaccount:kube-system:paxfs-csi "
# Appends consecutive numbers through one descriptor, and stops at the first error.
WRITER = "exec 3>/data/log; n=1; while [ ! -e /data/stop ]; do echo $n >&3; n=$((n + 1)); sleep 0.1; done"


def capacity_range(claim):
    return {"required_bytes": int(claim["spec"]["resources"]["requests"]["storage"].removesuffix("Mi")) << 20}


def provision(host, driver):
    """The work of csi-provisioner. Returns the ID of the volume."""
    claim = get(host, "pvc/data")
    spec, name = claim["spec"], "pvc-" + claim["metadata"]["uid"]
    provisioner = get(host, "storageclass/" + spec["storageClassName"])["provisioner"]
    check(provisioner == driver.call("GetPluginInfo")["name"], "the StorageClass names another driver")
    volume = driver.call("CreateVolume", name=name, capacity_range=capacity_range(claim),
                         volume_capabilities=[capability()])["volume"]
    host.run("install -D -m 600 /dev/null /srv/shared/volumes/%s/data/copied/old" % name) # as in a clone
    host.run(SIDECAR + "create -f - <<<" + quote({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
        "spec": {"accessModes": spec["accessModes"], "storageClassName": spec["storageClassName"],
                 "capacity": {"storage": volume["capacity_bytes"]},
                 "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")},
                 "csi": {"driver": provisioner, "volumeHandle": volume["volume_id"]}}}))
    return volume["volume_id"]


def resize(host, driver, volume):
    """The work of csi-resizer."""
    reply = driver.call("ControllerExpandVolume", volume_id=volume, capacity_range=capacity_range(get(host, "pvc/data")))
    size = {"capacity": {"storage": reply["capacity_bytes"]}}
    host.run(SIDECAR + "patch pv %s -p %s" % (volume, quote({"spec": size})))
    host.run(SIDECAR + "patch pvc data --subresource status -p " + quote({"status": size}))


def restart_under_a_writer(host, data):
    writer = host.start("kubectl exec demo -- sh -ec '%s'" % WRITER)
    await_success(host, "test -s %s/log" % data)
    for restart in "systemctl restart paxfs-csi", "paxfs restart":
        host.run(restart)
        size = int(host.run("wc -c <%s/log" % data).output)
        await_success(host, "test $(wc -c <%s/log) -gt %d" % (data, size))
    host.run("touch %s/stop" % data)
    output = writer.communicate(timeout=60)[0]
    check(writer.returncode == 0, "the writer failed: " + output)
    host.run("seq $(wc -l <{0}/log) | cmp - {0}/log".format(data))


def use_claim(host):
    setup, manifest, start, use, expand = code_blocks("Kubernetes")
    host.write("/root/demo.yaml", manifest)
    host.run("set -e\n" + (setup + start).replace("sudo ", ""))
    directory = get(host, "-n kube-system deployment/paxfs-csi")["spec"]["template"]["spec"]["volumes"][0]["hostPath"]
    socket = "/proc/%d/root%s/csi.sock" % (host.inside().pid, directory["path"])
    with contextlib.closing(Client(socket)) as driver:
        volume = provision(host, driver)
    check("50.0M" in host.run("set -e\n" + use, timeout=300).output, "the pod does not see the size of its claim")
    host.run("kubectl exec demo -- sh -ec 'cd /data/copied; echo >>old; touch new'") # needs fsGroup
    fill = "kubectl exec demo -- dd if=/dev/urandom of=/data/large bs=1M count=51 conv=fsync"
    check("quota exceeded" in host.run(fill, expect=1).output, "the size is not enforced")
    host.run("kubectl exec demo -- rm /data/large")

    restart_under_a_writer(host, "/srv/shared/volumes/%s/data" % volume)
    await_success(host, "journalctl _PID=$(systemctl show -P MainPID paxfs-csi) | grep event=csi_registered")
    with contextlib.closing(Client(socket)) as driver:
        host.run(expand)
        resize(host, driver, volume)
        host.run(fill)
        driver.call("DeleteVolume", "FAILED_PRECONDITION", volume_id=volume)
        host.run("kubectl delete pod demo --now")
        await_success(host, "journalctl -u paxfs-csi | grep 'event=csi_call method=NodeUnpublishVolume'")
        host.run("! grep kubernetes.io~csi /proc/mounts")
        driver.call("DeleteVolume", volume_id=volume)


@test(needs=nothing, limit=240)
def pod_uses_a_claim_through_restarts_and_an_expansion():
    require("containerd", "runc")
    kubernetes.install()
    with cluster(1) as network:
        host = network.hosts[0]
        try:
            kubernetes.start(host)
            use_claim(host)
        except Exception:
            kubernetes.report(host)
            raise
