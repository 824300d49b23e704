#include "sim/base/output/file_set.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <map>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

/// Stages a set that changes "changed", adds "new/added" and lacks "dropped".
class FileSetTest : public testing::Test {
 protected:
  using Contents = std::map<std::string, std::string>;

  FileSetTest() {
    for (const auto& [name, text] : old_) write_text_file_atomically(folder_.path(name), text);
    files_.add(folder_.path("changed"), "new");
    files_.add_folder(folder_.path("new"));
    files_.add(folder_.path("new/added"), "new");
    files_.remove(folder_.path("dropped"));
  }

  Contents contents() const {
    Contents all;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(folder_.root()))
      all[entry.path().lexically_relative(folder_.root())] =
          entry.is_directory() ? "folder" : read_file_bytes(entry.path(), 100);
    return all;
  }

  const Contents old_ = {{"changed", "old"}, {"dropped", "old"}};
  ScratchFolder folder_;
  FileSet files_;
};

TEST_F(FileSetTest, ReplacesNothingBeforeTheCommit) {
  EXPECT_EQ(contents().at("changed"), "old");
  files_.commit();
  EXPECT_EQ(contents(), (Contents{{"changed", "new"}, {"new", "folder"}, {"new/added", "new"}}));
}

TEST_F(FileSetTest, AFailedFileDiscardsTheOthers) {
  EXPECT_THROW(files_.add(folder_.path("absent/file"), "new"), Error);
  files_.commit();
  EXPECT_EQ(contents(), old_);
}

TEST_F(FileSetTest, AFailureAfterTheRenamesUndoesThem) {
  files_.add(folder_.path("changed"), "newer");
  files_.remove(folder_.root());  // A folder that has files cannot be removed.
  EXPECT_THROW(files_.commit(), Error);
  EXPECT_EQ(contents(), old_);
}

}  // namespace
}  // namespace stepcast
