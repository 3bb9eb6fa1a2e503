#include "router/connections/connection.h"

#include <charconv>

#include "envelope/address.h"
#include "envelope/packer.h"

namespace jetway::router {

Connection* ConnectionTable::open(const terminal::Options& options, std::string name,
                                  terminal::Type type, Arrival arrival, base::Instant now,
                                  base::Duration extra_hello_time) {
    if (size() >= most) {
        return nullptr;
    }
    return &all_.add([&](TerminalId id) {
        terminal::Terminal::Spec spec{.id = id,
                                      .name = std::move(name),
                                      .type = type,
                                      .dialled = arrival.by == Entry::dialled,
                                      .peer_address = arrival.peer_address,
                                      .round_trip = arrival.round_trip,
                                      .extra_hello_time = extra_hello_time};
        return std::make_unique<Connection>(options, std::move(spec), std::move(arrival), now);
    });
}

void ConnectionTable::erase(TerminalId id) {
    std::erase(to_close_, id);
    if (const Connection* connection = find(id); connection && connection->client_number != id) {
        renamed_.erase(connection->client_number);
    }
    all_.erase(id);
}

void ConnectionTable::name_client(Connection& connection, std::uint64_t number,
                                  std::string_view machine) {
    connection.client_number = number;
    connection.client = std::string(envelope::client_prefix) + std::to_string(number);
    connection.address = envelope::make_address(connection.client, machine);
    envelope::Packer(connection.source_entry).text("source").text(connection.address);
    if (number != connection.terminal.id()) {
        renamed_[number] = connection.terminal.id();
    }
}

const Connection* ConnectionTable::find_client(std::uint64_t number) const {
    const auto renamed = renamed_.find(number);
    const Connection* client =
        find(renamed != renamed_.end() ? renamed->second : static_cast<TerminalId>(number));
    return client != nullptr && client->client_number == number && client->terminal.up() ? client
                                                                                         : nullptr;
}

const Connection* ConnectionTable::find_client(std::string_view name) const {
    std::uint64_t number = 0;
    if (name.starts_with(envelope::client_prefix)) {
        std::from_chars(name.data() + envelope::client_prefix.size(), name.data() + name.size(),
                        number);
    }
    const Connection* client = number != 0 ? find_client(number) : nullptr;
    return client != nullptr && client->client == name ? client : nullptr;
}

void ConnectionTable::arm(Connection& connection) {
    const TerminalId id = connection.terminal.id();
    const base::Instant deadline = connection.terminal.deadline();
    if (deadline != connection.listed.deadline) {
        deadlines_.erase({connection.listed.deadline, id});
        connection.listed.deadline = deadline;
        if (deadline != base::never) {
            deadlines_.insert({deadline, id});
        }
    }
}

Connection* ConnectionTable::take_due(base::Instant now) {
    if (next_deadline() > now || deadlines_.empty()) {
        return nullptr;
    }
    Connection* connection = find(deadlines_.begin()->second);
    deadlines_.erase(deadlines_.begin());
    connection->listed.deadline = base::never;
    return connection;
}

void ConnectionTable::take_writes(std::vector<TerminalId>& writes) {
    for (const TerminalId id : to_write_) {
        if (Connection* connection = find(id)) {
            connection->listed.to_write = false;
        }
    }
    writes.swap(to_write_);
}

std::vector<TerminalId> ConnectionTable::take_writes() {
    std::vector<TerminalId> writes;
    take_writes(writes);
    return writes;
}

bool ConnectionTable::end(Connection& connection) {
    if (std::exchange(connection.listed.ended, true)) {
        return false;
    }
    deadlines_.erase({connection.listed.deadline, connection.terminal.id()});
    connection.listed.deadline = base::never;
    to_close_.push_back(connection.terminal.id());
    return true;
}

}  // namespace jetway::router
