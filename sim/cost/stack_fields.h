// The table of the fields of a stack's "costs". It is apart from stack_profile.h, which is
// installed.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/cost/stack_profile.h"

namespace stepcast {

FieldTable<StackProfile> cost_fields();

}  // namespace stepcast
