// OwnAddress: where other routers can dial a machine that listens at 0.0.0.0 or ::.
//
// It is the source address of a connection to a seed or to etcd, as long as the machine has that
// address. If those connections use loopback, it is the first address of an interface.
#pragma once

#include <string>
#include <vector>

#include "base/address.h"

namespace jetway::discovery {

class OwnAddress {
public:
    // The addresses of the machine's interfaces, the best first; empty if they aren't known.
    void set_interfaces(std::vector<std::string> hosts);
    // A connection had this source address. A machine with links keeps the address that it has.
    void note_source(const std::string& host, bool is_alone);
    // Another machine has dialled this one, perhaps while no seed answers.
    void note_link() { has_connected_ = true; }

    // The addresses to announce for these listeners.
    std::vector<std::string> announced(const std::vector<base::Address>& listeners) const;
    // The addresses of the interfaces, with the announced one first.
    std::vector<std::string> hosts() const;

private:
    bool has(const std::string& host) const;
    std::string host_for(const std::string& wildcard) const;

    std::vector<std::string> interfaces_;
    std::string source_;
    bool has_connected_ = false;
};

}  // namespace jetway::discovery
