// The two ends of the connection over which a standby follows its issuer. It has mutual TLS from end
// to end. The standby sends a report, and the issuer answers when something has changed, or after 30 s.
#pragma once

#include <functional>
#include <memory>

#include "runtime/daemon/certificates/end_to_end.h"
#include "runtime/daemon/certificates/enroll_channel.h"
#include "runtime/daemon/certificates/folder_copy.h"
#include "runtime/io/loop/background.h"

namespace jetway::daemon {

// At the issuer.
class CopySource {
public:
    // `carriers` is borrowed. `on_recovered` is called when files have come back from the standby.
    CopySource(Carriers& carriers, CaFolder folder, std::string standby,
               std::function<void()> on_recovered)
        : carriers_(carriers),
          folder_(std::move(folder)),
          standby_(std::move(standby)),
          on_recovered_(std::move(on_recovered)),
          timer_(carriers.loop(), [this] { look(false); }) {}

    // The caller has checked that the peer is the standby.
    void accept(std::unique_ptr<io::Stream> stream);
    // The standby has stored all that the issuer had at this time; 0 if that is unknown.
    std::int64_t current_unix_ms() const { return current_unix_ms_; }
    // See Facts::standby_heard_at.
    std::int64_t heard_at() const { return heard_at_; }

private:
    void look(bool is_new_report);

    Carriers& carriers_;
    CaFolder folder_;
    std::string standby_;
    std::function<void()> on_recovered_;
    std::unique_ptr<EnrollChannel> channel_;
    CopyMessage report_;
    base::Instant answer_at_{};
    std::int64_t current_unix_ms_ = 0;
    std::int64_t heard_at_ = 0;
    std::optional<io::Background<CopyMessage>> reading_;
    io::Timer timer_;
};

// At the standby.
class CopyFollower {
public:
    // The references are borrowed. `on_round` is called after each attempt, and must not destroy this object.
    CopyFollower(Carriers& carriers, EndToEnd& end_to_end, CaFolder folder, std::string issuer,
                 std::function<void(bool is_current)> on_round);

    const std::string& problem() const { return problem_; }
    bool uses_disk() const { return reading_ || storing_; }

private:
    void begin();
    void send(EndToEnd::Connected stream);
    void store(const base::Result<CopyMessage>& update);
    void finish(const base::Result<void>& result);

    Carriers& carriers_;
    EndToEnd& end_to_end_;
    CaFolder folder_;
    std::string issuer_;
    std::function<void(bool)> on_round_;
    CopyMessage report_;
    std::string problem_;
    std::unique_ptr<EnrollChannel> channel_;
    std::optional<io::Background<CopyMessage>> reading_;
    std::optional<io::Background<void>> storing_;
    std::shared_ptr<bool> alive_ = std::make_shared<bool>();
    io::Timer timer_;
};

}  // namespace jetway::daemon
