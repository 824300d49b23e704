// Six questions that take a fraction of a second.
#pragma once

#include <string>

#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/choose/study/study.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {

/// Returns options that restrict each search to a few plans.
inline RowSearch quick_options(AnswerStore* store = nullptr) {
  RowSearch options{.workers = 2, .store = store};
  options.options_for = [](const Scenario&) {
    return SearchOptions{.pattern = read_plan_pattern("pp 1, recompute none, micro_batch_size 1")};
  };
  return options;
}

inline JobSweep searched(JobSweep study, const RowSearch& how = quick_options()) {
  search_rows(study, how, Library{STEPCAST_SOURCE_DIR});
  return study;
}

inline std::string json_of(const JobSweep& sweep) { return to_json(sweep_answer(sweep)); }
inline std::string table_text(const JobSweep& sweep) {
  return to_text(document_of(sweep_answer(sweep), Detail::kUsual));
}

struct SmallStudy {
  ScratchFolder folder;
  JobSweep study;
  explicit SmallStudy(
      const std::string& vary = R"("num_gpus": [4, 8], "training.seq_len": [512, 1024, 2048])") {
    folder.write("s.json", R"({"model": {"name": "small", "num_layers": 4, "num_heads": 8,
        "hidden_size": 1024, "vocab_size": 32000, "position_embedding": "rotary"}, "num_gpus": 8,
        "topology": "dgx-a100-80g", "stack": "megatron-lm-2022",
        "training": {"global_batch_size": 8, "seq_len": 2048}})");
    study = load_study(
        folder.write("study.json", R"({"scenario": "./s.json", "vary": {)" + vary + "}}"));
  }
};

}  // namespace stepcast
