// Reads training_args.bin, the TrainingArguments that the Trainer saves with torch.save(). Nothing
// in the pickle is imported or called.
#pragma once

#include <string>

#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// Returns the attributes as settings, those of nested objects and dictionaries with dotted names,
/// and the name of the object's class as "class". Enum members are replaced by their values. Throws
/// Error(kIo) if the file cannot be read, and Error(kInput) if it is no such pickle.
FlagList read_pickled_arguments(const std::string& file);

}  // namespace stepcast
