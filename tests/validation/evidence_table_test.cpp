// The evidence that is compiled into stepcast must be that of the present simulation.
#include <gtest/gtest.h>

#include "sim/base/file_io.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

TEST(EvidenceTable, IsCurrent) {
  const ScratchFolder folder;
  const ProgramRun run = run_program(
      {STEPCAST_BINARY, "fit", "--evidence", folder.root(), "--first-errors", "first_errors.csv",
       "runs", "published.csv", "published_software.csv", "published_throughputs.csv",
       "published_finetune.csv", "published_finetune_sample.csv"},
      {.folder = STEPCAST_SOURCE_DIR "/tests/validation"});
  ASSERT_EQ(run.exit_code, 0) << run.err;
  for (const std::string file : {"runs.tsv", "scales.json"})
    EXPECT_TRUE(read_text_file(folder.path(file), 1 << 24) ==
                read_text_file(STEPCAST_SOURCE_DIR "/sim/evidence/data/" + file, 1 << 24))
        << file << " is stale; compile the evidence again (sim/apps/fit/refitting.md#evidence)";
}

}  // namespace
}  // namespace stepcast
