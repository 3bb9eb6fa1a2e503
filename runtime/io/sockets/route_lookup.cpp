#include "runtime/io/sockets/route_lookup.h"

#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <sys/socket.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "runtime/io/loop/descriptor.h"

namespace jetway::io {

namespace {

struct RouteMessage {
    nlmsghdr header;
    rtmsg route;
    std::array<char, 1024> attributes;

    std::size_t attribute_bytes() const {
        return header.nlmsg_len - offsetof(RouteMessage, attributes);
    }

    bool add_address(std::uint16_t type, const std::string& host) {
        const rtattr head{
            .rta_len = static_cast<std::uint16_t>(sizeof(rtattr) + route.rtm_dst_len / 8U),
            .rta_type = type};
        char* at = attributes.data() + attribute_bytes();
        std::memcpy(at, &head, sizeof(head));
        header.nlmsg_len += head.rta_len;
        return ::inet_pton(route.rtm_family, host.c_str(), at + sizeof(head)) == 1;
    }

    std::string interface() const {
        struct {
            rtattr head;
            std::uint32_t index;
        } one{};
        std::array<char, IF_NAMESIZE> name{};
        for (std::size_t at = 0; at + sizeof(one) <= attribute_bytes();
             at += RTA_ALIGN(one.head.rta_len)) {
            std::memcpy(&one, attributes.data() + at, sizeof(one));
            if (one.head.rta_type == RTA_OIF &&
                ::if_indextoname(one.index, name.data()) != nullptr) {
                return name.data();
            }
        }
        return {};
    }
};

}  // namespace

PeerRoute look_up_route(const HostPair& hosts) {
    in6_addr ipv6{};
    const bool is_ipv6 = ::inet_pton(AF_INET6, hosts.peer.c_str(), &ipv6) == 1;
    if (is_ipv6 && IN6_IS_ADDR_LINKLOCAL(&ipv6)) {
        return {};  // every interface has a route to it
    }
    RouteMessage query{};
    query.header.nlmsg_len = offsetof(RouteMessage, attributes);
    query.header.nlmsg_type = RTM_GETROUTE;
    query.header.nlmsg_flags = NLM_F_REQUEST;
    query.route.rtm_family = is_ipv6 ? AF_INET6 : AF_INET;
    query.route.rtm_dst_len = query.route.rtm_src_len = is_ipv6 ? 128 : 32;

    // The kernel has written the answer when send() returns.
    const Descriptor netlink(
        ::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE));
    RouteMessage answer{};
    if (netlink.get() < 0 || !query.add_address(RTA_DST, hosts.peer) ||
        !query.add_address(RTA_SRC, hosts.local) ||
        ::send(netlink.get(), &query, query.header.nlmsg_len, 0) < 0 ||
        ::recv(netlink.get(), &answer, sizeof(answer), 0) < 0 ||
        answer.header.nlmsg_type != RTM_NEWROUTE || answer.header.nlmsg_len > sizeof(answer)) {
        return {};
    }
    return {.is_local = answer.route.rtm_type == RTN_LOCAL, .interface = answer.interface()};
}

}  // namespace jetway::io
