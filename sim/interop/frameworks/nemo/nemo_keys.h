// The keys of NeMo 1 and Megatron Bridge that the reader does not convert. They follow NeMo 2.0's
// examples and launcher, and the configuration classes of Megatron Bridge and Megatron-Core of
// 2026.
#pragma once

#include "sim/interop/frameworks/config.h"

namespace stepcast {

/// Returns the tables of whole keys, such as "trainer.max_steps".
const KeyTables& nemo_keys();

/// Returns the tables of Megatron-Core's fields, such as "init_method_std". They may be in any of
/// several sections, and the tables have them without it.
const KeyTables& megatron_core_keys();

}  // namespace stepcast
