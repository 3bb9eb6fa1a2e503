// Responder: answers DNS questions about the services of the mesh.
//
//     db.mesh.internal             A, AAAA     the service, at an instance that the mesh chooses
//     machine-c.db.mesh.internal   A, AAAA     the instance at machine-c
//     _db._tcp.mesh.internal       SRV         every healthy instance, with its port
//     db.mesh.internal             SRV, TXT    the same, and what the instances are
//     web.example                  the same as web.mesh.internal, if it is the domain of `web`
//     mesh.internal                SOA, NS     the domain itself; its server is ns.mesh.internal
//
// The address in such a record leads into the mesh: it is a door of this machine (address_book.h). With
// Options::endpoints it is the address of an instance itself.
//
// Promises: a service that exists is never called unknown, even if it has no healthy instance.
// While the mesh is not known yet, nothing is called unknown. A name of a protected service leads
// to that service, or nowhere (protected_names.h). A service of confined members gets no name that
// also means another service.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocols/names/directory.h"
#include "protocols/names/message.h"
#include "protocols/names/protected_names.h"

namespace jetway::names {

struct Options {
    std::string domain = "mesh.internal";
    std::uint32_t ttl = 5;   // how many seconds an answer may be kept
    bool endpoints = false;  // answers have the addresses of instances, and not those of doors
    std::uint32_t server = 0x7f000001;  // the address of this DNS server
};

class Responder {
public:
    // `directory` is borrowed.
    Responder(Options options, Directory& directory)
        : options_(std::move(options)), directory_(&directory), protected_(directory) {}

    void set_options(Options options) { options_ = std::move(options); }
    ProtectedNames& protected_names() { return protected_; }

    // True if the name is the domain or in it, or a service has it. Only then ask().
    bool owns(std::string_view name) const;
    Answer ask(const Query& query);
    // The service that the name leads to; empty if there is none.
    std::string service_at(std::string_view name) const;
    // The same as `service` or `service@machine`, if the name can have an address.
    std::string destination_at(std::string_view name) const;
    // The DNS name for a host that a client of the proxy has named. Only a single label gets the
    // mesh's domain. Otherwise a member could take `example.com` by calling a service so.
    std::string qualified(std::string_view host) const;

private:
    // The service that a name belongs to, or its instance at one machine.
    struct Subject {
        std::string service;
        std::string machine;  // empty: the whole service
        bool only_srv = false;
        std::vector<Instance> instances;
    };
    bool in_our_domain(std::string_view name) const;
    std::optional<Subject> subject_of(std::string_view name) const;
    std::optional<Subject> find(std::string_view name) const;
    std::optional<Subject> find_instance(std::string_view name) const;
    bool must_yield(const Subject& subject, std::string_view name) const;
    std::optional<Subject> find_service(std::string_view name) const;
    std::optional<Subject> subject_for(const std::string& service,
                                       const std::string& machine) const;
    bool has_names_below(std::string_view name) const;
    std::vector<Record> addresses(const Subject& subject, const std::string& name, Type type);
    void add_srv(const Subject& subject, const Query& query, Answer& answer);
    std::vector<Record> of_domain(const Query& query) const;
    Record soa(const std::string& zone) const;
    std::string in_domain(std::string_view name) const;
    std::string server_name() const { return in_domain("ns"); }

    Options options_;
    Directory* directory_;
    ProtectedNames protected_;
    std::size_t turn_ = 0;  // the first of several addresses is another one each time
};

}  // namespace jetway::names
