#include "runtime/daemon/certificates/standby_link.h"

#include "protocols/enrollment/validity.h"
#include "runtime/daemon/certificates/folder_recovery.h"
#include "runtime/io/files/file.h"

namespace jetway::daemon {

namespace {
constexpr base::Duration copy_hold_time = std::chrono::seconds(30);
constexpr base::Duration copy_poll_interval = std::chrono::milliseconds(500);
constexpr base::Duration copy_pause = std::chrono::milliseconds(200);
constexpr base::Duration copy_retry_delay = std::chrono::seconds(1);

void note_revocations(CopyMessage& message, const router::Revocations& revocations) {
    message.revocations = revocations.digest();
    message.trusted_revocations = revocations.digest_without_former();
}
}  // namespace

void CopySource::accept(std::unique_ptr<io::Stream> stream) {
    reading_.reset();
    timer_.cancel();
    channel_ = std::make_unique<EnrollChannel>(
        carriers_.loop(), std::move(stream),
        [this](const base::Result<enrollment::Message>& message) {
            base::Result<CopyMessage> report =
                message ? read_copy_message(message->copy) : message.error();
            if (!report) {
                reading_.reset();
                timer_.cancel();
                return channel_.reset();
            }
            report_ = std::move(*report);
            current_unix_ms_ = report_.unix_ms > 0 ? report_.unix_ms : current_unix_ms_;
            answer_at_ =
                carriers_.loop().now() + (report_.unix_ms > 0 ? copy_hold_time : base::Duration{});
            look(true);
        });
    channel_->expect_copy();
}

void CopySource::look(bool is_new_report) {
    const auto read = [folder = folder_, standby = standby_, report = report_,
                       is_new_report]() -> base::Result<CopyMessage> {
        if (!is_new_report) {
            if (base::Result<CopyMessage> update = make_update(folder, report);
                !update || update->digests == report.digests) {
                return update;
            }
        }
        const base::Result<void> taken = take_report(folder, standby, report);
        return taken ? make_update(folder, report) : taken.error();
    };
    reading_.emplace(
        carriers_.loop(), read, [this, is_new_report](base::Result<CopyMessage> update) {
            if (!update) {
                channel_->refuse(update.error());
                return channel_.reset();
            }
            if (is_new_report && report_.is_recovery) {
                carriers_.report({base::Report::Level::info,
                                  "files recovered from the standby",
                                  {{"standby", standby_}}});
                on_recovered_();
            }
            heard_at_ = is_new_report && !update->is_recovery
                            ? unix_seconds() - enrollment::clock_skew_max
                            : heard_at_;
            note_revocations(*update, carriers_.router().revocations());
            if (update->digests == report_.digests && update->has_revocations_of(report_) &&
                carriers_.loop().now() < answer_at_) {
                current_unix_ms_ = update->unix_ms;
                return timer_.set(carriers_.loop().now() + copy_poll_interval);
            }
            channel_->finish({.copy = pack_copy_message(*update)});
            channel_.reset();
        });
}

CopyFollower::CopyFollower(Carriers& carriers, EndToEnd& end_to_end, CaFolder folder,
                           std::string issuer, std::function<void(bool is_current)> on_round)
    : carriers_(carriers),
      end_to_end_(end_to_end),
      folder_(std::move(folder)),
      issuer_(std::move(issuer)),
      on_round_(std::move(on_round)),
      timer_(carriers.loop(), [this] { begin(); }) {
    timer_.set(carriers.loop().now());
}

void CopyFollower::begin() {
    if (carriers_.router().gossip().selected(issuer_) == nullptr) {
        return finish(base::Error{"no-route", issuer_ + " can't be reached"});
    }
    const auto read = [folder = folder_,
                       is_recovery = report_.is_recovery]() -> base::Result<CopyMessage> {
        const base::Result<FileTexts> files = files_to_report(folder.standby_copy(), is_recovery);
        if (!files) {
            return files.error();
        }
        return CopyMessage{.files = *files,
                           .addresses = folder.words_of("standby-consent"),
                           .generation = generation_of(folder.standby_copy())};
    };
    reading_.emplace(carriers_.loop(), read, [this](base::Result<CopyMessage> own) {
        reading_.reset();
        if (!own) {
            return finish(own.error());
        }
        const router::Router& router = carriers_.router();
        if (report_.files["id"] != own->files["id"]) {
            report_ = {};
        }
        report_.files = std::move(own->files);
        report_.generation = own->generation;
        report_.addresses = own->addresses.empty()
                                ? router.gossip().find(router.options().machine)->catalog->addresses
                                : own->addresses;
        end_to_end_.connect(issuer_, EndToEnd::for_standby,
                            [this, alive = std::weak_ptr(alive_)](EndToEnd::Connected stream) {
                                if (!alive.expired()) {
                                    send(std::move(stream));
                                }
                            });
    });
}

void CopyFollower::send(EndToEnd::Connected stream) {
    if (!stream) {
        return finish(stream.error());
    }
    channel_ = std::make_unique<EnrollChannel>(
        carriers_.loop(), std::move(*stream),
        [this](const base::Result<enrollment::Message>& answer) {
            store(answer ? read_copy_message(answer->copy) : answer.error());
        });
    channel_->expect_copy();
    note_revocations(report_, carriers_.router().revocations());
    channel_->send({.request = "copy", .copy = pack_copy_message(report_)});
}

void CopyFollower::store(const base::Result<CopyMessage>& update) {
    channel_.reset();
    if (!update) {
        return finish(update.error());
    }
    report_.is_recovery = update->is_recovery;
    if (report_.is_recovery) {
        report_.unix_ms = 0;
        return finish({});
    }
    note_revocations(report_, carriers_.router().revocations());
    storing_.emplace(
        carriers_.loop(),
        [copy = folder_.standby_copy(), report = report_, news = *update] {
            return store_update(copy, report, news);
        },
        [this, digests = update->digests,
         unix_ms = update->has_revocations_of(report_) ? update->unix_ms
                                                       : 0](const base::Result<void>& stored) {
            if (stored) {
                report_.digests = digests;
                report_.unix_ms = unix_ms;
            }
            finish(stored);
            storing_.reset();
        });
}

void CopyFollower::finish(const base::Result<void>& result) {
    problem_ = result ? "" : result.error().detail;
    if (!result) {
        // The issuer then answers the next report at once, which ends the problem.
        report_.unix_ms = 0;
    }
    timer_.set(carriers_.loop().now() + (result ? copy_pause : copy_retry_delay));
    on_round_(result && report_.unix_ms > 0);
}

}  // namespace jetway::daemon
