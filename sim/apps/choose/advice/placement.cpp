#include "sim/apps/choose/advice/placement.h"

#include <algorithm>
#include <map>

#include "sim/apps/choose/advice/rule.h"
#include "sim/base/text_encoding.h"

namespace stepcast::advice {

TrainingLibrary training_library(const EditableStep& step) {
  if (runs_code_in(step, "transformers/trainer.py")) return TrainingLibrary::kTrainer;
  if (runs_code_in(step, "lightning/pytorch/") || runs_code_in(step, "pytorch_lightning/"))
    return TrainingLibrary::kLightning;
  return runs_code_in(step, "accelerate/accelerator.py") ? TrainingLibrary::kAccelerate
                                                         : TrainingLibrary::kNone;
}

std::string worded_for(const EditableStep& step, const Wording& wording) {
  const std::string* const versions[] = {&wording.plain, &wording.trainer, &wording.lightning,
                                         &wording.accelerate};
  const std::string& own = *versions[static_cast<std::size_t>(training_library(step))];
  return own.empty() ? wording.plain : own;
}

void set_keyword(Edit& edit, const EditableStep& step, const std::string& name,
                 const std::string& keyword, const std::string& value) {
  std::vector<SourceLocation> all;
  for (const ConstructorSite& site : step.rank().sites.constructors)
    if (site.name == name) all.push_back(site.source);
  if (all.empty()) return;
  // A library may construct further ones, as Accelerate does with data loaders.
  std::vector<SourceLocation> own = all;
  std::erase_if(own, [](const SourceLocation& source) { return source.is_in_library(); });
  edit.sources = own.empty() ? std::vector{all.front()} : own;
  if (!own.empty()) {
    edit.changes.push_back({"keyword", {}, {name, keyword, value}});
    return;
  }
  if (!all.front().has_path("transformers/hf_argparser.py")) {
    edit.how = all.front().library_name() + " builds the " + name + ", so set " + keyword +
               " in its configuration. " + edit.how;
  } else {
    std::string word = lower_case(value);
    std::erase(word, '"');
    edit.how = "The script parses these arguments, so add --" + keyword + "=" + word +
               " to its command. " + edit.how;
    edit.changes.push_back({kSetArgument, {}, {keyword, word}});
  }
  if (edit.how.ends_with(' ')) edit.how.pop_back();
}

void insert_code(Edit& edit, const SourceLocation& before, const std::string& code) {
  if (std::ranges::count(edit.sources, before.text, &SourceLocation::text) == 0)
    edit.sources.push_back(before);
  edit.changes.push_back({"insert", {before}, {code}});
}

std::vector<std::size_t> main_models(const EditableStep& step) {
  constexpr double kLeastShare = 0.05;
  std::map<std::size_t, double> bytes;
  double all = 0;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (op.phase != Phase::kForward || op.module == 0 || op.outputs.empty() ||
        step.rank().text(op.module).ends_with("Loss"))
      continue;
    bytes[static_cast<std::size_t>(op.argument("model", 0))] += op.outputs[0].bytes;
    all += op.outputs[0].bytes;
  }
  std::vector<std::size_t> models;
  for (const auto& [index, size] : bytes)
    if (index < step.rank().sites.models.size() && size >= kLeastShare * all)
      models.push_back(index);
  std::ranges::stable_sort(models, std::greater<>(),
                           [&](std::size_t index) { return bytes[index]; });
  return models;
}

const ModelSite* named_model(const EditableStep& step) {
  for (const std::size_t index : main_models(step))
    if (const ModelSite& model = step.rank().sites.models[index]; !model.named.name.empty())
      return &model;
  return nullptr;
}

bool wraps_transformers_model(const EditableStep& step) {
  const std::vector<SourceLocation>& calls = step.rank().sites.model_calls;
  for (const std::string& text : step.rank().memory.texts)
    if (const SourceLocation source = parse_source_location(text);
        source.has_path(kTransformersModels))
      for (const SourceLocation& call : calls)
        if (call.file == source.file && call.line == source.line) return false;
  return !calls.empty();
}

ScriptName unwrapped_name(const ModelSite& model) {
  return model.before_ddp.name.empty() ? ScriptName{model.unwrapped, model.named.before}
                                       : model.before_ddp;
}

std::string member_of(const ModelSite& model, const BlockList& blocks) {
  return blocks.name.substr(std::min(model.unwrapped.size(), blocks.name.size()));
}

}  // namespace stepcast::advice
