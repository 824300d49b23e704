// What the notes of a published run tell about its software, and no column does.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/stack.h"

namespace stepcast {

/// The stack with what `notes` say of it in one of the phrases that step_notes.cpp lists:
/// "FlashAttention 2", "unfused attention", "whole tensors between stages". Where that is not what
/// the stack was fitted to, its doubt grows. Uses are written to `assumptions`.
Stack as_noted(Stack stack, const std::string& notes, std::vector<std::string>& assumptions);

/// "NeMo 26.04.01": "26.04", the year and month of the release that ran. Empty where none is named.
std::string noted_release(const std::string& notes);
/// Returns whether the text is such a year and month.
bool is_release(std::string_view text);
/// "token-drop": experts take no more than their even share of the tokens.
bool notes_dropped_tokens(const std::string& notes);
/// "CP all-to-all": ranks that share sequences swap tokens for heads.
ContextExchange noted_context_exchange(const std::string& notes);

/// "24 heads of 128": 128, where heads are wider or narrower than their share of the hidden size.
std::optional<std::int64_t> noted_head_dim(const std::string& notes);
/// "dense_layers=1": what a model that was cut short has left of its first layers.
std::optional<std::int64_t> noted_dense_layers(const std::string& notes);

}  // namespace stepcast
