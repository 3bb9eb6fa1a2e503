// Publications: what this machine's clients publish. It checks their rights, numbers and stores
// their messages, and gives them to the sequences whose filter matches.
#pragma once

#include "envelope/cursor.h"
#include "router/topics/ended_topics.h"
#include "router/topics/filter_tree.h"
#include "router/topics/publisher_numbers.h"
#include "router/topics/sequence.h"

namespace jetway::router::topics {

class Publications {
public:
    explicit Publications(Context& context);

    // The client's next message has this number. `is_repeated`: an earlier connection had it, too.
    void number_from(Connection& client, std::uint64_t number, bool is_repeated);
    // `pairs` is the rest of `publish` or `restore`.
    void publish(Connection& client, envelope::Cursor pairs, bool is_restored);
    void on_client_ended(TerminalId client);
    std::shared_ptr<Sequence> sequence(const std::string& filter, bool is_latest);

    bool is_published(std::string_view name) const;
    // The names for which is_published() may have changed since the last call.
    std::vector<std::string> take_changed_names() { return std::exchange(changed_names_, {}); }
    void apply_rules();
    void review();
    void mark_watched();
    void remove_evicted();
    Handover hand_over() const;
    void take_over(Handover handover, std::uint64_t predecessor);
    void report(Report& to) const;
    KeyReport report_keys(std::string_view name, std::string_view part,
                          std::size_t count_max) const;
    bool empty() const { return names_.empty(); }

private:
    class OwnSequence;
    struct Name {
        std::shared_ptr<Store> store = std::make_shared<Store>();
        // When the values of each publisher are gone: never, while it is connected.
        std::map<std::uint64_t, base::Instant> publishers;
        FilterTree<OwnSequence*> sequences;
        Quota::Lease catalog_entry;
        std::uint64_t messages = 0;
        std::uint64_t bytes = 0;
    };
    struct Publisher {
        std::uint64_t number = 0;
        base::LocalPtr<const Origin> origin;
        std::map<std::string, Name*, std::less<>> names;
        PublisherSessions::Key key;
        PublisherNumbers numbers;
    };

    Publisher& publisher_of(const Connection& client, bool is_numbered);
    void confirm(Connection& client, Publisher& publisher);
    Refused why_forbidden(const Connection& client, std::string_view name) const;
    base::Result<Name*> admit(const Connection& client, Publisher& publisher,
                              std::string_view name);
    base::Result<void> add(Name& name, Publisher& publisher, std::string_view topic,
                           base::ByteView data, bool is_restored);
    Stamp last_stamp(const Values::Value* known, std::string_view topic);
    void refuse(Connection& client, std::string_view name, const base::Error& why,
                std::uint64_t count);
    void end_values(Name& name, const std::vector<MessagePtr>& values);
    template <typename Visit>
    void for_each_match(Name& name, std::string_view topic, const Visit& visit);

    Context& context_;
    Quota catalog_entries_;
    std::map<std::string, Name, std::less<>> names_;
    std::map<TerminalId, Publisher> publishers_;
    PublisherSessions sessions_;
    EndedTopics ended_;
    Handover inherited_;  // each count waits here for its topic's next message
    std::uint64_t predecessor_ = 0;
    base::Instant began_at_;
    std::uint64_t serial_;
    std::uint64_t publisher_count_ = 0;
    std::vector<std::string> changed_names_;
};

}  // namespace jetway::router::topics
