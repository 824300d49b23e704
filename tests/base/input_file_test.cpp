// The compressed files and archives are written by `cmake -E tar`, gzip and GNU tar.
#include "sim/base/input/input_file.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/text_encoding.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using namespace std::string_literals;

std::vector<std::string> lines_of(const std::string& file) {
  ByteStream stream = utf8_stream(InputFile(file).contents());
  std::vector<std::string> lines;
  for (std::string line; stream.read_line(line);) lines.push_back(line);
  return lines;
}

Error refusal_of(const std::string& file) {
  try {
    lines_of(file);
  } catch (const Error& error) {
    EXPECT_TRUE(error.problems().front().file.starts_with(file)) << error.what();
    return error;
  }
  return {ErrorKind::kInternal, file + " was read"};
}

class InputFileTest : public testing::Test {
 protected:
  /// Runs a shell command that writes the file `out`, and returns that file's path.
  std::string made_by(const std::string& command) const {
    EXPECT_EQ(std::system(("cd " + folder_.path("") + " && " + command).c_str()), 0) << command;
    return folder_.path("out");
  }

  ScratchFolder folder_;
};

TEST_F(InputFileTest, PlainAndCompressedFilesReadAlike) {
  const std::string text = "one\n\nthree";
  write_text_file_atomically(folder_.path("lines.gz"), gzipped(text));
  const std::vector<std::string> expected = {"one", "", "three"};
  EXPECT_EQ(lines_of(folder_.write("lines", text)), expected);
  EXPECT_EQ(lines_of(folder_.path("lines.gz")), expected);
  EXPECT_EQ(lines_of(made_by("echo one | gzip > out && printf '\\nthree' | gzip >> out")),
            expected);
  EXPECT_TRUE(lines_of(folder_.write("nothing", "")).empty());
}

TEST_F(InputFileTest, EveryContainerIsReadWholeOrRejectedIfItIsCut) {
  std::string text;
  for (std::int64_t i = 0; i < 100'000; ++i) text += std::to_string(i * i % 9973) + "\n";
  const std::string name = std::string(90, 'd') + "/" + std::string(60, 'f') + ".log";
  folder_.write(name, text);
  for (const char* command :
       {"cmake -E tar cf out --format=zip --", "cmake -E tar cjf out", "cmake -E tar cJf out",
        "cmake -E tar cf out --zstd --", "tar czf out --format=pax", "tar cf out --format=gnu",
        "tar cf out --format=ustar"}) {
    SCOPED_TRACE(command);
    const std::string file = made_by(command + " "s + name);
    EXPECT_EQ(InputFile(file).contents().name(), file + "/" + name);
    EXPECT_TRUE(read_text_file(file, text.size()) == text);
    EXPECT_THROW(read_text_file(file, text.size() - 1), Error);
    const std::string bytes = read_file_bytes(file, 1 << 20);
    EXPECT_EQ(refusal_of(folder_.write("half", bytes.substr(0, bytes.size() / 2))).kind(),
              ErrorKind::kInput);
  }
}

TEST_F(InputFileTest, AnArchiveInThePlaceOfAFileMustHaveOne) {
  const std::string two = made_by("echo 1 > a && echo 2 > b && tar cf out a b");
  EXPECT_EQ(refusal_of(two).what(),
            two + ": is an archive of several files (a, b); unpack it, and name one of them");
  // A hidden file does not count, and a member may be compressed itself.
  EXPECT_EQ(read_text_file(made_by("gzip a && mv b ._a.gz && tar cf out ._a.gz a.gz"), 10), "1\n");
  const std::string workbook =
      made_by("touch '[Content_Types].xml' && cmake -E tar cf out --format=zip *.xml");
  EXPECT_NE(std::string(refusal_of(workbook).what()).find("save it as CSV"), std::string::npos);
}

TEST_F(InputFileTest, AMemberMayHaveAnyNameAndHardLinks) {
  for (const char* format : {"pax", "gnu"}) {
    const std::string file = made_by(
        "echo 1 > caf\xC3\xA9 && ln -f caf* link && tar cf out caf* link --format="s + format);
    EXPECT_EQ(InputFile(file).contents().name(), file + "/caf\xC3\xA9");
    EXPECT_EQ(read_text_file(file, 10), "1\n");
  }
}

TEST_F(InputFileTest, LinesCrossTheBlocksThatAreRead) {
  std::string text;
  for (int i = 0; i < 1000; ++i) text += std::string(1000, static_cast<char>('a' + i % 26)) + "\n";
  const std::vector<std::string> lines = lines_of(folder_.write("long", text));
  ASSERT_EQ(lines.size(), 1000U);
  for (std::size_t i = 0; i < 1000; ++i)
    EXPECT_EQ(lines[i], std::string(1000, static_cast<char>('a' + i % 26)));
}

TEST_F(InputFileTest, ASurrogatePairMayCrossTheBlocks) {
  std::string text = "\xFF\xFE";
  for (std::size_t i = 1; i < kPieceOfStream / 2; ++i) text += "a\0"s;
  EXPECT_TRUE(lines_of(folder_.write("utf16", text + "\x3D\xD8\0\xDE"s)).at(0) ==
              std::string(kPieceOfStream / 2 - 1, 'a') + "\xF0\x9F\x98\x80");
}

TEST_F(InputFileTest, TextHasLineFeedsAndNoByteOrderMark) {
  for (const std::string& text : {"a\r\nb\r\n"s, "a\r\r\nb\r\r\n"s, "a\rb\r"s,
                                  "\xEF\xBB\xBF"
                                  "a\nb\n"s,
                                  "\xFF\xFE"
                                  "a\0\r\0\n\0b\0\n\0"s})
    EXPECT_EQ(read_text_file(folder_.write("text", text), 100), "a\nb\n");
}

TEST_F(InputFileTest, WhatCannotBeReadIsNamed) {
  EXPECT_EQ(refusal_of("/nowhere/lines").kind(), ErrorKind::kIo);
  EXPECT_EQ(refusal_of("/dev/zero").kind(), ErrorKind::kIo);
  EXPECT_EQ(refusal_of(folder_.path("")).kind(), ErrorKind::kIo);
  EXPECT_EQ(refusal_of(folder_.write("endless", std::string(kMaxLineBytes + 1, 'x'))).kind(),
            ErrorKind::kInput);
  write_text_file_atomically(folder_.path("zeros.gz"), gzipped(std::string(4 << 20, '0')));
  EXPECT_THROW(InputFile(folder_.path("zeros.gz"), 1 << 20).contents().peek(2 << 20), Error);
}

}  // namespace
}  // namespace stepcast
