// The compiled library.
#include "jetway/detail/definitions.h"
