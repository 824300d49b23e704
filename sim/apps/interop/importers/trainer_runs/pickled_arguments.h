// Reads training_args.bin, the TrainingArguments that the Trainer saves with torch.save(). Nothing
// in the pickle is imported or called.
#pragma once

#include <string>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns the attributes of the pickled object as settings. Members of nested objects and
/// dictionaries get dotted names, and the setting "class" holds the object's class name. Enum
/// members are replaced by their values. Throws Error(kIo) if the file cannot be read, and
/// Error(kInput) if it does not hold pickled TrainingArguments.
FlagList read_pickled_arguments(const std::string& file);

}  // namespace stepcast
