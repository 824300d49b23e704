// A model of two tasks with texts of unlike length, to be trained under a plan.
#pragma once

#include "tests/live/plans.h"

namespace stepcast::live_test {

inline TinyTraining reader() {
  TinyTraining tiny = gpt();
  Problems problems;
  tiny.model = read_model(
      read_json_file(STEPCAST_SOURCE_DIR "/models/tiny-reader-tasks.json").root(), problems);
  problems.raise_if_any();
  tiny.training.global_batch_size = 16;
  return tiny;
}

/// Each of two sites trains one task, and trunks are merged every other step.
inline void a_task_at_each_site(TinyTraining& tiny) {
  tiny.plan.sites = 2;
  tiny.plan.between_sites = {.period = 2, .own_tasks = true};
}

}  // namespace stepcast::live_test
