// The messages that a client has published and not written yet, and its last value of each topic.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <set>
#include <unordered_map>

#include "jetway/detail/frame.h"
#include "jetway/detail/topic_name.h"
#include "jetway/detail/unconfirmed_topics.h"

namespace jetway::detail {

class Publisher {
public:
    static constexpr std::size_t batch_bytes = std::size_t{64} << 10U;
    static constexpr std::size_t kept_bytes_max = std::size_t{8} << 20U;

    // `data` is one packed value, or empty to end the value. Returns true if the topic's name is new.
    bool add(std::string_view topic, std::string_view data) {
        if (!fits(data)) {
            throw refusal(topic, data);
        }
        const bool is_new = remember(topic, data);
        append(topic, data, serial_);
        return is_new;
    }
    void confirm(std::uint64_t number) { unconfirmed_.confirm(number); }

    std::size_t unsent() const { return unsent_; }  // bytes
    std::uint64_t count() const { return serial_; }

    void write_to(Bytes& output, std::string_view verb = "publish") {
        for (; !batches_.empty(); batches_.pop_front()) {
            Batch& batch = batches_.front();
            unconfirmed_.announce(output);
            write_pairs(output, verb, batch.pairs, batch.count);
            if (verb == "publish") {
                unconfirmed_.keep(batch.pairs, batch.count);
            }
            if (batch.pairs.capacity() <= 2 * batch_bytes) {
                batch.pairs.clear();
                spare_ = std::move(batch.pairs);
            }
        }
        unsent_ = 0;
    }

    // Drops the oldest messages, and returns their number. The newest batch always stays.
    std::uint64_t trim() {
        std::uint64_t dropped = 0;
        while (unsent_ > kept_bytes_max && batches_.size() > 1) {
            dropped += drop_batch();
        }
        return dropped;
    }
    std::uint64_t drop_all() {
        std::uint64_t dropped = 0;
        while (!batches_.empty()) {
            dropped += drop_batch();
        }
        return dropped;
    }

    // Writes the unconfirmed messages and the last values for a new connection, and fits the kept
    // messages to its frames.
    void restore(Bytes& output, std::size_t max_frame,
                 const std::function<void(const JetwayError&)>& report) {
        data_bytes_max_ = max_frame - std::min(max_frame, frame_reserve);
        unconfirmed_.begin_connection(output, data_bytes_max_ + frame_reserve / 2);
        const std::deque<Batch> kept = std::exchange(batches_, {});
        for (const Last& last : values_) {
            if ((kept.empty() || last.serial < kept.front().first_serial) && !last.data.empty() &&
                fits(last.data)) {
                append(last.topic, last.data, last.serial);
            }
        }
        write_to(output, "restore");
        for (const Batch& batch : kept) {
            Unpacker reader(batch.pairs);
            for (std::uint64_t serial = batch.first_serial; !reader.at_end(); ++serial) {
                const std::string_view topic = reader.view();
                const std::string_view data = reader.view();
                fits(data) ? append(topic, data, serial) : report(refusal(topic, data));
            }
        }
    }

    // The router has refused the name, which now counts as new again.
    void forget(const std::string& name) {
        names_.erase(name);
        for (auto last = values_.begin(); last != values_.end();) {
            last = name_of_topic(last->topic) == name ? erase(last) : std::next(last);
        }
    }

private:
    static constexpr std::size_t frame_reserve = 8'192;
    static constexpr std::size_t value_bytes_max = std::size_t{16} << 20U;
    static constexpr std::size_t value_overhead = 64;
    static constexpr std::size_t names_max = 65'536;

    struct Batch {
        Bytes pairs;
        std::size_t count = 0;
        std::uint64_t first_serial = 0;
    };
    struct Last {
        std::string topic;
        std::string data;
        std::uint64_t serial = 0;
    };
    using Values = std::list<Last>;

    bool fits(std::string_view data) const { return data.size() <= data_bytes_max_; }
    JetwayError refusal(std::string_view topic, std::string_view data) const {
        return not_run(JetwayError("too-large", "a message of `" + std::string(topic) + "` has " +
                                                    std::to_string(data.size()) +
                                                    " bytes, and the router takes at most " +
                                                    std::to_string(data_bytes_max_)));
    }

    void append(std::string_view topic, std::string_view data, std::uint64_t serial) {
        if (batches_.empty() || batches_.back().pairs.size() >= batch_bytes ||
            batches_.back().pairs.size() + data.size() > data_bytes_max_) {
            batches_.push_back({std::exchange(spare_, {}), 0, serial});
        }
        Batch& batch = batches_.back();
        const std::size_t before = batch.pairs.size();
        Packer(batch.pairs).text(topic).binary(data);
        unsent_ += batch.pairs.size() - before;
        ++batch.count;
    }

    std::size_t drop_batch() {
        const std::size_t count = batches_.front().count;
        unsent_ -= batches_.front().pairs.size();
        batches_.pop_front();
        unconfirmed_.skip(count);
        return count;
    }

    // A topic that has a last value was checked before.
    bool remember(std::string_view topic, std::string_view data) {
        bool is_new = false;
        const bool is_as_before = !values_.empty() && values_.back().topic == topic;
        if (const auto found = is_as_before ? by_topic_.end() : by_topic_.find(topic);
            found != by_topic_.end()) {
            values_.splice(values_.end(), values_, found->second);
        } else if (!is_as_before) {
            check_topic(topic, false);
            if (names_.size() >= names_max) {
                names_.clear();
            }
            is_new = names_.insert(std::string(name_of_topic(topic))).second;
            values_.push_back({std::string(topic), {}, 0});
            by_topic_.emplace(values_.back().topic, std::prev(values_.end()));
            value_bytes_ += topic.size() + value_overhead;
        }
        Last& last = values_.back();
        value_bytes_ = value_bytes_ - last.data.size() + data.size();
        last.data = data;
        last.serial = ++serial_;
        if (last.data.capacity() > 2 * data.size() + value_overhead) {
            last.data.shrink_to_fit();
        }
        while (value_bytes_ > value_bytes_max && values_.size() > 1) {
            erase(values_.begin());
        }
        return is_new;
    }

    Values::iterator erase(Values::iterator last) {
        value_bytes_ -= last->topic.size() + last->data.size() + value_overhead;
        by_topic_.erase(last->topic);
        return values_.erase(last);
    }

    std::size_t data_bytes_max_ = (std::size_t{16} << 20U) - frame_reserve;
    std::uint64_t serial_ = 0;
    std::deque<Batch> batches_;
    UnconfirmedTopics unconfirmed_;
    Bytes spare_;  // the memory of the last batch, for the next one
    std::size_t unsent_ = 0;
    std::set<std::string> names_;
    Values values_;  // the oldest first
    std::unordered_map<std::string_view, Values::iterator> by_topic_;
    std::size_t value_bytes_ = 0;
};

}  // namespace jetway::detail
