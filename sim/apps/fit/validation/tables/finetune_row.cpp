#include "sim/apps/fit/validation/tables/finetune_row.h"

#include <sstream>

#include "sim/apps/fit/validation/tables/note_phrases.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

std::vector<std::string> names_in_cell(const std::string& cell) {
  std::vector<std::string> names;
  std::istringstream stream(cell);
  for (std::string name; stream >> name;) names.push_back(name);
  return names;
}

}  // namespace

FinetuneRow read_finetune_row(const CsvTable& table, const CsvRecord& record) {
  const CsvCells cells(table, record);
  FinetuneRow row{.step = read_step_row(table, record),
                  .method = cells.keyword("method"),
                  .kernels = cells.keyword("kernels"),
                  .gpu = cells.text("gpu"),
                  .lora_rank = cells.integer("lora_rank"),
                  .lora_dropout = cells.number("lora_dropout"),
                  .lora_targets = names_in_cell(cells.keyword("lora_targets")),
                  .also_trained = names_in_cell(cells.keyword("also_trained")),
                  .base_quantization = cells.keyword("base_quantization"),
                  .length_mean = cells.number("length_mean"),
                  .length_sd = cells.number("length_sd"),
                  .batching = cells.keyword("batching"),
                  .accumulation = cells.integer("accumulation"),
                  .offload = cells.keyword("offload"),
                  .loss = cells.keyword("loss"),
                  .optimizer = cells.keyword("optimizer"),
                  .optimizer_state = cells.keyword("optimizer_state")};
  if (row.offload == "none") row.offload.clear();
  if (row.step.sharding == "fsdp1") row.step.sharding = "fsdp";
  if (is_one_of(row.optimizer_state, {"bf16", "fp16"})) row.optimizer_state = "16bit";
  if (row.step.num_layers && !row.step.gated_mlp) row.step.gated_mlp = true;
  // The table format defines this phrase in `notes` to mean that frozen weights are upcast.
  constexpr const char* kUpcastMark = "weights to fp32";
  row.upcasts_frozen = row.has_adapters() && states_phrase(row.step.notes, kUpcastMark);
  if (row.upcasts_frozen) row.step.from_notes.push_back({kUpcastMark, "upcast_frozen", "1"});
  return row;
}

}  // namespace stepcast
