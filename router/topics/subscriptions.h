// Subscriptions: those of this machine's clients. Each one reads a sequence from every machine that
// publishes its name, and sends as much as its client has given credit for.
#pragma once

#include "router/topics/publications.h"
#include "router/topics/remote_sequence.h"

namespace jetway::router::topics {

class Subscriptions {
public:
    Subscriptions(Context& context, Publications& publications, Sources& sources)
        : context_(context), publications_(publications), sources_(sources) {}

    // `rest` has the filter and the options.
    void subscribe(Connection& client, std::uint64_t id, envelope::Cursor rest);
    void add_credit(TerminalId client, std::uint64_t id, std::uint64_t amount);
    void unsubscribe(TerminalId client, std::uint64_t id) { all_.erase({client, id}); }
    void on_client_ended(TerminalId client) {
        all_.erase(all_.lower_bound({client, 0}), all_.upper_bound({client, UINT64_MAX}));
    }

    // Joins new sources, and tries the subscriptions again whose connection was full.
    void begin_turn();
    void apply_rules();
    void review();
    void for_each(const std::function<void(Outlet&)>& visit);
    void report(Report& to) const;

private:
    class Subscription;
    using Key = std::pair<TerminalId, std::uint64_t>;
    using ByName = std::multimap<std::string, Subscription*>;

    Refused why_forbidden(const Connection& client, std::string_view name) const;
    void refuse(Connection& client, std::uint64_t id, std::string_view verb,
                std::string_view filter, const base::Error& why);

    Context& context_;
    Publications& publications_;
    Sources& sources_;
    ByName by_name_;
    std::map<Key, std::shared_ptr<Subscription>> all_;
    std::set<Key> blocked_;
    base::Bytes batch_;  // the messages of the next frame
};

}  // namespace jetway::router::topics
