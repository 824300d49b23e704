// Helpers with which a rule says where in the script its edit belongs, and in which words.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/advice/edit.h"
#include "sim/apps/choose/advice/editable_step.h"

namespace stepcast::advice {

inline constexpr std::string_view kTransformersModels = "transformers/models/";

enum class TrainingLibrary : std::uint8_t { kNone, kTrainer, kLightning, kAccelerate };
TrainingLibrary training_library(const EditableStep& step);

/// The text that describes a suggested script edit. There is one version for plain PyTorch, and one
/// for each framework that offers the edit as a setting.
struct Wording {
  std::string plain;
  std::string trainer = {}, lightning = {}, accelerate = {};
};
std::string worded_for(const EditableStep& step, const Wording& wording);

/// Makes `edit` pass `keyword`, with the Python literal `value`, to the constructor of the class
/// `name`. If a library calls that constructor, the edit says so instead.
void set_keyword(Edit& edit, const EditableStep& step, const std::string& name,
                 const std::string& keyword, const std::string& value);

/// Makes `edit` run the statement `code` before the statement at `before`.
void insert_code(Edit& edit, const SourceLocation& before, const std::string& code);

/// Returns the models that run a notable share of the forward pass's operators, as indices into
/// EditSites::models, the largest first. Loss modules do not count.
std::vector<std::size_t> main_models(const EditableStep& step);
/// Returns the largest of main_models() that the script has a name for, or null.
const ModelSite* named_model(const EditableStep& step);
/// Returns whether the script calls Transformers' models only from a custom forward(). Such a
/// wrapper need not have their methods, such as gradient_checkpointing_enable().
bool wraps_transformers_model(const EditableStep& step);
/// Returns the name of the module inside the wrappers, at a place where its weights may still be
/// changed: before DDP wraps it, and otherwise before the training loop.
ScriptName unwrapped_name(const ModelSite& model);
/// Returns the expression of `blocks` relative to the unwrapped model, such as ".layers".
std::string member_of(const ModelSite& model, const BlockList& blocks);

}  // namespace stepcast::advice
