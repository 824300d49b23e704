#include "sim/base/input/file_cache.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <thread>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

class FileCacheTest : public testing::Test {
 protected:
  /// Writes a file, and waits until it is old enough to be cached.
  std::string settled(const std::string& name, const std::string& text = "{}") {
    std::string file = folder_.write(name, text);
    for (int turn = 0; turn < 500 && !version_of(file); ++turn)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return file;
  }

  /// Gets a value of `size` bytes for `file`, and returns whether that has read the file.
  bool reads(const std::string& file, std::size_t size) {
    bool has_read = false;
    cache_.get(file, version_of(file), [&] {
      has_read = true;
      return size;
    });
    return has_read;
  }

  using Cache = FileCache<std::size_t>;
  ScratchFolder folder_;
  Cache cache_{[](const std::size_t& size) { return size; }};
};

TEST_F(FileCacheTest, MemoryIsBounded) {
  const std::string small = settled("small"), huge = settled("huge");
  EXPECT_TRUE(reads(small, 1));
  for (int turn = 0; turn < 2; ++turn) EXPECT_TRUE(reads(huge, Cache::kMaxBytes));
  EXPECT_FALSE(reads(small, 1));
  for (int file = 0; file < 5; ++file) reads(settled(std::to_string(file)), Cache::kMaxBytes / 5);
  EXPECT_TRUE(reads(small, 1));
}

TEST_F(FileCacheTest, EachCallerHasItsOwnLimitAndPath) {
  const std::string file = settled("a.json", "[1, 2]"), other_path = folder_.path("./a.json");
  EXPECT_EQ(read_json_file(file).file(), file);
  EXPECT_EQ(read_json_file(other_path).file(), other_path);
  EXPECT_THROW(read_text_file(file, 5), Error);
}

}  // namespace
}  // namespace stepcast
