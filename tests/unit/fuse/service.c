#include <criterion/criterion.h>

#include <stdio.h>

#include "base/limits.h"
#include "fs/fuse/system/service.h"

#define ID    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define OTHER "f123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define SLICE "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod"
#define POD   "/kubepods/burstable/pod0f1e2d3c-1111-2222-3333-44445555666"

static uint16_t service_of(const char *path)
{
    char text[512];
    snprintf(text, sizeof text, "2:cpu:/elsewhere\n1:name=systemd:/\n0::%s\n", path);
    return service_of_cgroups(text);
}

Test(service, the_subgroups_of_a_unit_a_container_or_a_pod_are_one_service)
{
    static const char *const pairs[][2] = {
        {"/system.slice/a.service", "/system.slice/a.service/.control"},
        {"/system.slice/a.service", "/system.slice/a.service (deleted)"},
        {"/system.slice/docker-" ID ".scope", "/system.slice/docker-" ID ".scope/init.scope"},
        {"/docker/" ID, "/docker/" ID "/init.scope"},
        {SLICE "1.slice/cri-containerd-" ID ".scope", SLICE "1.slice/crio-" OTHER ".scope"},
        {POD "1/" ID, POD "1/" OTHER},
        {"/machine.slice/machine-libpod_pod_" ID ".slice/libpod-a.scope/container",
         "/machine.slice/machine-libpod_pod_" ID ".slice/libpod-b.scope/container"},
        {"/machine/qemu-1-a.libvirt-qemu/emulator", "/machine/qemu-1-a.libvirt-qemu/iothread1"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(pairs); i++) {
        cr_expect_neq(service_of(pairs[i][0]), SERVICE_ANY, "%s", pairs[i][0]);
        cr_expect_eq(service_of(pairs[i][0]), service_of(pairs[i][1]), "%s", pairs[i][1]);
    }
}

Test(service, different_units_containers_and_pods_are_different_services)
{
    static const char *const pairs[][2] = {
        {"/system.slice/a.service", "/system.slice/b.service"},
        {"/system.slice/system-pod.slice/pod@a.service",
         "/system.slice/system-pod.slice/pod@b.service"},
        {"/user.slice/user-0.slice/session-1.scope", "/user.slice/user-0.slice/session-2.scope"},
        {"/docker/" ID, "/docker/" OTHER},
        {SLICE "1.slice/crio-" ID ".scope", SLICE "2.slice/crio-" OTHER ".scope"},
        {POD "1/" ID, POD "2/" OTHER},
        {"/lxc.payload.c/system.slice/a.service", "/lxc.payload.c/system.slice/b.service"},
        {"/../a.service", "/../b.service"},
        {"/openrc.a", "/openrc.b"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(pairs); i++)
        cr_expect_neq(service_of(pairs[i][0]), service_of(pairs[i][1]), "%s", pairs[i][1]);
}

Test(service, a_process_that_may_belong_to_any_service_is_unidentified)
{
    cr_expect_eq(service_of("/"), SERVICE_ANY);
    cr_expect_eq(service_of("/../.."), SERVICE_ANY);
    cr_expect_eq(service_of("/user.slice/user-106.slice/session-c1.scope"), SERVICE_ANY);
    cr_expect_eq(service_of_cgroups("1:name=systemd:/system.slice/a.service\n"), SERVICE_ANY);
    cr_expect_eq(service_of_cgroups("0::/system.slice/trunc"), SERVICE_ANY);
    cr_expect_eq(service_of_cgroups(""), SERVICE_ANY);
    cr_expect_eq(service_of_thread(0), SERVICE_ANY);
}

Test(service, the_line_of_cgroup_v2_may_be_the_only_one)
{
    cr_expect_eq(service_of_cgroups("0::/a.service\n"), service_of("/a.service"));
}
