// Declares the JSON fields of "costs" in a stack file (a description of training software). This
// internal declaration is kept out of stack_profile.h, which is an installed public header.
#pragma once

#include "sim/base/fields/field_table.h"
#include "sim/cost/stack_profile.h"

namespace stepcast {

FieldTable<StackProfile> cost_fields();

}  // namespace stepcast
