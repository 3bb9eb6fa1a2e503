#include "runtime/daemon/certificates/horizon_signer.h"

#include "config/state_files.h"
#include "runtime/daemon/certificates/ca_folder.h"

namespace jetway::daemon {

namespace {
constexpr base::Duration ages_save_interval = std::chrono::hours(1);
}  // namespace

HorizonSigner::HorizonSigner(Carriers& carriers)
    : carriers_(carriers),
      ages_(carriers, {.failure_event = "can't save the state"}),
      timer_(carriers.loop(), [this] { review(); }) {}

void HorizonSigner::configure(const Paths& paths) {
    ca_folder_ = paths.ca_folder;
    if (ages_.set_path(paths.ages) && !paths.ages.empty()) {
        countdown_ = router::ExpiryCountdown(
            config::read_revocation_ages(ages_.load(paths.ages).value_or("")));
    }
    on_change();
}

void HorizonSigner::on_change() {
    timer_.set(ca_folder_.empty() ? base::never : carriers_.loop().now());
}

void HorizonSigner::save() {
    if (!ages_.path().empty()) {
        ages_.save(config::revocation_ages_text(countdown_.ages()), countdown_.ages().empty());
    }
}

void HorizonSigner::review() {
    const base::Instant now = carriers_.loop().now();
    const std::size_t count_before = countdown_.ages().size();
    const std::optional<std::int64_t> horizon =
        countdown_.review(carriers_.router().revocations(), unix_seconds(), now);
    timer_.set(countdown_.next_review());
    if (now >= save_at_ || countdown_.ages().size() < count_before) {
        save_at_ = now + ages_save_interval;
        save();
    }
    if (!horizon) {
        return;
    }
    if (const base::Result<void> done = sign(*horizon); !done) {
        carriers_.report({base::Report::Level::warning,
                          "can't expire revocations",
                          {{"why", done.error().detail}}});
    }
    carriers_.turn();
}

// The folder comes first, because `jetway revoke` must know every horizon.
base::Result<void> HorizonSigner::sign(std::int64_t time) {
    const CaFolder folder(ca_folder_);
    envelope::Revocation horizon = envelope::make_horizon(time);
    const base::Result<io::Issuer> ca = folder.issuer();
    const base::Result<base::Bytes> signature = ca ? ca->sign(horizon.statement) : ca.error();
    if (!signature) {
        return signature.error();
    }
    horizon.signature = *signature;
    const base::Result<void> noted = folder.add_revocation(horizon);
    return noted ? carriers_.router().revoke(horizon, carriers_.loop().now()) : noted;
}

}  // namespace jetway::daemon
