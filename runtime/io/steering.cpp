#include "runtime/io/steering.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/bpf.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>

#include "runtime/io/descriptor.h"
#include "runtime/io/handle.h"

namespace jetway::io {

namespace {

int bpf(int command, bpf_attr& attributes) {
    return static_cast<int>(::syscall(SYS_bpf, command, &attributes, sizeof(attributes)));
}

std::uint64_t pointer(const void* to) {
    return reinterpret_cast<std::uintptr_t>(to);
}

// The instructions of BPF that the program below uses.
enum Register : std::uint8_t { r0, r1, r2, r3, r6 = 6, r7 = 7, r10 = 10 };

bpf_insn instruction(int code, int to, int from, int offset, std::int32_t value) {
    bpf_insn made{};
    made.code = static_cast<__u8>(code);
    made.dst_reg = static_cast<__u8>(to & 0xf);
    made.src_reg = static_cast<__u8>(from & 0xf);
    made.off = static_cast<__s16>(offset);
    made.imm = value;
    return made;
}
bpf_insn move(int to, int from) {
    return instruction(BPF_ALU64 | BPF_MOV | BPF_X, to, from, 0, 0);
}
bpf_insn set(int to, std::int32_t value) {
    return instruction(BPF_ALU64 | BPF_MOV | BPF_K, to, 0, 0, value);
}
bpf_insn load(int to, std::size_t field) {  // from the context in r6
    return instruction(BPF_LDX | BPF_MEM | BPF_W, to, r6, static_cast<int>(field), 0);
}
bpf_insn skip_unless(int what, std::uint32_t value, int instructions) {
    return instruction(BPF_JMP32 | BPF_JNE | BPF_K, what, 0, instructions,
                       static_cast<std::int32_t>(value));
}
bpf_insn call(int function) {
    return instruction(BPF_JMP | BPF_CALL, 0, 0, 0, function);
}

// The kernel runs this for each new connection to this host: if it is for the range, the socket in
// the map gets it.
std::array<bpf_insn, 24> program(int map, const base::Ipv4Range& range) {
    const std::uint32_t mask = htonl(range.mask());
    return {
        move(r6, r1),
        load(r2, offsetof(bpf_sk_lookup, protocol)),
        skip_unless(r2, IPPROTO_TCP, 19),
        load(r2, offsetof(bpf_sk_lookup, family)),
        skip_unless(r2, AF_INET, 17),
        load(r2, offsetof(bpf_sk_lookup, local_ip4)),
        instruction(BPF_ALU | BPF_AND | BPF_K, r2, 0, 0, static_cast<std::int32_t>(mask)),
        skip_unless(r2, htonl(range.first), 14),
        // r0 = the socket at place 0 of the map
        instruction(BPF_ST | BPF_MEM | BPF_W, r10, 0, -4, 0),
        move(r2, r10),
        instruction(BPF_ALU64 | BPF_ADD | BPF_K, r2, 0, 0, -4),
        instruction(BPF_LD | BPF_DW | BPF_IMM, r1, BPF_PSEUDO_MAP_FD, 0, map),
        instruction(0, 0, 0, 0, 0),  // the second half of the one before
        call(BPF_FUNC_map_lookup_elem),
        instruction(BPF_JMP | BPF_JEQ | BPF_K, r0, 0, 7, 0),
        move(r7, r0),
        move(r1, r6),
        move(r2, r7),
        set(r3, 0),
        call(BPF_FUNC_sk_assign),
        move(r1, r7),
        call(BPF_FUNC_sk_release),
        set(r0, SK_PASS),
        instruction(BPF_JMP | BPF_EXIT, 0, 0, 0, 0),
    };
}

// 127.0.0.0/8 belongs to every host anyway.
bool is_loopback(const base::Ipv4Range& range) {
    return range.bits >= 8 && range.first >> 24U == 127;
}

// Adds the route `local RANGE dev lo`, or deletes it. Returns 0 or an errno.
int change_route(std::uint16_t type, const base::Ipv4Range& range) {
    struct {
        nlmsghdr header;
        rtmsg route;
        rtattr range_header;
        std::uint32_t range;
        rtattr device_header;
        std::uint32_t device;
    } request{};
    const auto flags = type == RTM_NEWROUTE ? NLM_F_CREATE | NLM_F_REPLACE : 0;
    request.header = {.nlmsg_len = sizeof(request),
                      .nlmsg_type = type,
                      .nlmsg_flags = static_cast<__u16>(NLM_F_REQUEST | NLM_F_ACK | flags),
                      .nlmsg_seq = 1,
                      .nlmsg_pid = 0};
    request.route.rtm_family = AF_INET;
    request.route.rtm_dst_len = static_cast<unsigned char>(range.bits);
    request.route.rtm_table = RT_TABLE_LOCAL;
    request.route.rtm_protocol = RTPROT_STATIC;
    request.route.rtm_scope = RT_SCOPE_HOST;
    request.route.rtm_type = RTN_LOCAL;
    constexpr unsigned short size = sizeof(rtattr) + sizeof(std::uint32_t);
    request.range_header = {.rta_len = size, .rta_type = RTA_DST};
    request.range = htonl(range.first);
    request.device_header = {.rta_len = size, .rta_type = RTA_OIF};
    request.device = ::if_nametoindex("lo");

    const Descriptor netlink(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
    struct {
        nlmsghdr header;
        nlmsgerr result;
        std::array<char, 256> more;  // it repeats the request
    } answer{};
    if (netlink.get() < 0 ||
        ::send(netlink.get(), &request, sizeof(request), 0) != sizeof(request) ||
        ::recv(netlink.get(), &answer, sizeof(answer), 0) < 0) {
        return errno;
    }
    return -answer.result.error;
}

}  // namespace

base::Result<std::unique_ptr<Steering>> Steering::start(int listening,
                                                        const base::Ipv4Range& range) {
    const auto failed = [](const char* doing) {
        return system_error(errno, std::string("can't ") + doing);
    };
    bpf_attr attributes{};
    attributes.map_type = BPF_MAP_TYPE_SOCKMAP;
    attributes.key_size = sizeof(std::uint32_t);
    attributes.value_size = sizeof(std::uint64_t);
    attributes.max_entries = 1;
    const Descriptor map(bpf(BPF_MAP_CREATE, attributes));
    if (map.get() < 0) {
        return failed("make a BPF map");
    }

    const std::uint32_t place = 0;
    const auto socket = static_cast<std::uint64_t>(listening);
    attributes = {};
    attributes.map_fd = static_cast<__u32>(map.get());
    attributes.key = pointer(&place);
    attributes.value = pointer(&socket);
    if (bpf(BPF_MAP_UPDATE_ELEM, attributes) != 0) {
        return failed("put the listener into a BPF map");
    }

    const auto instructions = program(map.get(), range);
    attributes = {};
    attributes.prog_type = BPF_PROG_TYPE_SK_LOOKUP;
    attributes.expected_attach_type = BPF_SK_LOOKUP;
    attributes.insns = pointer(instructions.data());
    attributes.insn_cnt = instructions.size();
    attributes.license = pointer("Apache-2.0");
    const Descriptor loaded(bpf(BPF_PROG_LOAD, attributes));
    if (loaded.get() < 0) {
        return failed("load a BPF program");
    }

    const Descriptor network(::open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC));
    attributes = {};
    attributes.link_create.prog_fd = static_cast<__u32>(loaded.get());
    attributes.link_create.target_fd = static_cast<__u32>(network.get());
    attributes.link_create.attach_type = BPF_SK_LOOKUP;
    const int link = network.get() < 0 ? -1 : bpf(BPF_LINK_CREATE, attributes);
    if (link < 0) {
        return failed("attach a BPF program to this network");
    }
    std::unique_ptr<Steering> steering(new Steering(link, range));
    if (const base::Result<void> routed = steering->keep_route(); !routed) {
        return routed.error();
    }
    return steering;
}

base::Result<void> Steering::keep_route() const {
    if (!is_loopback(range_)) {
        if (const int wrong = change_route(RTM_NEWROUTE, range_); wrong != 0) {
            return system_error(wrong, "can't add a route for the range");
        }
    }
    return {};
}

Steering::~Steering() {
    if (!is_loopback(range_)) {
        static_cast<void>(change_route(RTM_DELROUTE, range_));
    }
    ::close(link_);
}

}  // namespace jetway::io
