#include <criterion/criterion.h>

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits.h"
#include "fs/fuse/system/service.h"

#define ID    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define OTHER "f123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define SLICE "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod"
#define POD   "/kubepods/burstable/pod0f1e2d3c-1111-2222-3333-44445555666"
#define SLURM "/system.slice/node1_slurmstepd.scope"

static struct service identify(const char *path, uint32_t login_uid)
{
    char text[512];
    snprintf(text, sizeof text, "2:cpu:/elsewhere\n1:name=systemd:/\n0::%s\n", path);
    return service_of_cgroups(text, login_uid);
}

static uint16_t service_of(const char *path)
{
    return identify(path, LOGIN_UID_NONE).number;
}

static uint16_t service_of_text(const char *text)
{
    return service_of_cgroups(text, LOGIN_UID_NONE).number;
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
        {"/libpod_parent/libpod-" ID, "/libpod_parent/libpod-" ID "/workers"},
        {"/libpod_parent/libpod-" ID "/init.scope",
         "/libpod_parent/libpod-" ID "/system.slice/a.service"},
        {SLURM "/job_41/step_batch/user/task_0", SLURM "/job_41/step_0/user/task_0"},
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
        {"/libpod_parent/libpod-" ID, "/libpod_parent/libpod-" OTHER},
        {SLURM "/job_41/step_0", SLURM "/job_42/step_0"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(pairs); i++)
        cr_expect_neq(service_of(pairs[i][0]), service_of(pairs[i][1]), "%s", pairs[i][1]);
}

Test(service, a_process_that_may_belong_to_any_service_is_unidentified)
{
    cr_expect_eq(service_of("/"), SERVICE_ANY);
    cr_expect_eq(service_of("/../.."), SERVICE_ANY);
    cr_expect_eq(service_of("/user.slice/user-106.slice/session-c1.scope"), SERVICE_ANY);
    cr_expect_eq(service_of_text("1:name=systemd:/system.slice/a.service\n"), SERVICE_ANY);
    cr_expect_eq(service_of_text("0::/system.slice/trunc"), SERVICE_ANY);
    cr_expect_eq(service_of_text(""), SERVICE_ANY);
    cr_expect_eq(service_of_thread(0).number, SERVICE_ANY);
}

Test(service, the_line_of_cgroup_v2_may_be_the_only_one)
{
    cr_expect_eq(service_of_text("0::/a.service\n"), service_of("/a.service"));
}

Test(service, a_session_is_identified_only_if_its_user_has_logged_in)
{
    const char *session = "/user.slice/user-106.slice/session-7.scope";
    cr_expect_eq(identify(session, 106).number, service_of(session));
    cr_expect_neq(service_of(session), SERVICE_ANY);
    cr_expect_eq(identify(session, 0).number, SERVICE_ANY);
    cr_expect_neq(identify("/user.slice/user-106.slice/user@106.service", 0).number, SERVICE_ANY);
}

/* The next daemon inherits these numbers in locks and handles. */
Test(service, the_number_is_the_hash_of_the_cut_path)
{
    static const char *const cuts[][2] = {
        {"/libpod_parent/libpod-" ID "/init.scope/a", "/libpod_parent/libpod-" ID},
        {SLURM "/job_41/step_0", SLURM "/job_41"},
        {"/docker/" ID "/init.scope", "/docker/" ID},
    };
    for (size_t i = 0; i < ARRAY_COUNT(cuts); i++)
        cr_expect_eq(service_of(cuts[i][0]),
                     1 + XXH3_64bits(cuts[i][1], strlen(cuts[i][1])) % UINT16_MAX, "%s",
                     cuts[i][0]);
}

Test(service, the_unit_is_the_name_at_which_the_path_is_cut)
{
    static const char *const names[][2] = {
        {"/system.slice/smbd.service/.control", "smbd.service"},
        {"/system.slice/docker-" ID ".scope/init.scope", "docker-0123456789ab.scope"},
        {"/docker/" ID, "0123456789ab"},
        {SLURM "/job_41/step_0", "job_41"},
        {"/a \"b{}\033.scope", "a??b???.scope"},
        {"/run-a-very-long-name-of-a-transient-unit-that-does-not-fit.scope",
         "run-a-very-long-name-of-a-transient-unit-that-d"},
        {"/", ""},
    };
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        struct service service = identify(names[i][0], LOGIN_UID_NONE);
        cr_expect_str_eq(service.unit, names[i][1]);
    }
}
