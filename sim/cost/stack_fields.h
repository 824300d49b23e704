// Declares the JSON fields of "costs" in a stack file (a description of training software).
// Separate from stack_profile.h, because that header is installed.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/cost/stack_profile.h"

namespace stepcast {

FieldTable<StackProfile> cost_fields();

}  // namespace stepcast
