// Publications: what this machine's clients publish. It checks their rights, numbers and stores
// their messages, and gives them to the flows whose filter matches.
#pragma once

#include "envelope/cursor.h"
#include "router/topics/flow.h"

namespace jetway::router::topics {

class Publications {
public:
    explicit Publications(Context& context) : context_(context) {}

    // `pairs` is the rest of `publish` or `restore`.
    void publish(Connection& client, envelope::Cursor pairs, bool is_restored);
    void on_client_ended(TerminalId client);
    std::shared_ptr<Flow> flow(const std::string& filter, bool is_latest);

    bool is_published(std::string_view name) const;
    // The published names, if they have changed since the last call.
    std::optional<std::vector<std::string>> take_new_names();
    void apply_rules();
    void review();
    void remove_evicted();
    void report(Report& to) const;
    KeyReport report_keys(std::string_view name, std::string_view part,
                          std::size_t count_max) const;
    bool empty() const { return names_.empty(); }

private:
    class OwnFlow;
    using FlowsByPrefix = std::multimap<std::string, OwnFlow*, std::less<>>;
    struct Name {
        std::shared_ptr<Store> store = std::make_shared<Store>();
        // When the values of each publisher are gone: never, while it is connected.
        std::map<std::uint64_t, base::Instant> publishers;
        FlowsByPrefix flows;
        Quota::Lease catalog_entry;
        std::uint64_t messages = 0;
        std::uint64_t bytes = 0;
    };
    struct Publisher {
        std::uint64_t number = 0;
        std::shared_ptr<const Origin> origin;
        std::map<std::string, Name*, std::less<>> names;
    };

    Refused why_forbidden(const Connection& client, std::string_view name) const;
    base::Result<Name*> admit(const Connection& client, Publisher& publisher,
                              std::string_view name);
    base::Result<void> add(Name& name, const Publisher& publisher, std::string_view topic,
                           base::ByteView data, bool is_restored);
    void refuse(Connection& client, std::string_view name, const base::Error& why,
                std::uint64_t count);
    void end_values(Name& name, const std::vector<MessagePtr>& values);
    template <typename Visit>
    void for_each_match(Name& name, std::string_view topic, const Visit& visit);

    Context& context_;
    Quota catalog_entries_;
    std::map<std::string, Name, std::less<>> names_;
    std::map<TerminalId, Publisher> publishers_;
    std::uint64_t serial_ = 1;
    std::uint64_t publisher_count_ = 0;
    bool has_new_names_ = false;
};

}  // namespace jetway::router::topics
