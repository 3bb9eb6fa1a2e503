#include "faces/console/causes.h"

#include "faces/console/fields.h"

namespace jetway::console {

base::Cause cause_at(const envelope::Json& failure) {
    return base::Cause::of(text_at(failure, base::Cause::code_key),
                           text_at(failure, base::Cause::machine_key));
}

}  // namespace jetway::console
