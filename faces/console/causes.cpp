#include "faces/console/causes.h"

#include <string>
#include <string_view>

#include "base/released_sentences.h"
#include "faces/console/fields.h"

namespace jetway::console {

base::Cause cause_at(const envelope::Json& failure) {
    const std::string code = text_at(failure, base::Cause::code_key);
    return code.empty() ? base::cause_of_old_sentence(text_at(failure, "why"))
                        : base::Cause::of(code, text_at(failure, base::Cause::machine_key));
}

base::Cause cause_of_refused_join(const base::Error& refusal) {
    return refusal.cause.code.empty() && base::is_old_storage_refusal(refusal.detail)
               ? base::Cause::of(base::cause::storage)
               : refusal.cause;
}

}  // namespace jetway::console
