#include "tools/preload/dependencies.h"

#include <elf.h>

#include <iterator>

#include "tools/preload/kernel.h"
#include "tools/preload/settings.h"

namespace stepcast::preload {
namespace {

/// Calls `matches` with each nonempty item of a list separated by colons, until a call returns
/// true. Returns whether one did. `matches` may add items to the list.
template <class Matches>
bool any_item(const char* list, const Matches& matches) {
  for (Path item; *(list += std::strspn(list, ":")) != 0;) {
    const std::size_t size = std::strcspn(list, ":");
    if (matches(item.resize(0).append(list, size))) return true;
    list += size;
  }
  return false;
}

/// Adds `item` to a list separated by colons, unless it is there. Returns whether it was added.
bool add_item(Path& list, const char* item) {
  if (any_item(list.text(), [&](const Path& other) { return other == item; })) return false;
  list.append(list.empty() ? "" : ":").append(item);
  return true;
}

/// Reads the dynamic section of a 64-bit ELF file. Any other file appears to have no entries.
class ElfFile {
 public:
  explicit ElfFile(const Place& place)
      : file_(place.type == S_IFREG ? place.real.text() : "", O_RDONLY) {
    if (!read(0, header_) || std::memcmp(header_.e_ident, ELFMAG, SELFMAG) != 0 ||
        header_.e_ident[EI_CLASS] != ELFCLASS64)
      return;
    for_each_segment(PT_DYNAMIC, [&](const Elf64_Phdr& segment) {
      const int size =
          kernel::call(SYS_pread64, file_.number(), entries_, sizeof entries_, segment.p_offset);
      while ((count_ + 1) * static_cast<int>(sizeof(Elf64_Dyn)) <= size &&
             entries_[count_].d_tag != DT_NULL)
        ++count_;
    });
    for (int i = 0; i < count_; ++i)
      if (entries_[i].d_tag == DT_STRTAB) strings_ = offset_of(entries_[i].d_un.d_ptr);
  }

  const Elf64_Ehdr& header() const { return header_; }

  /// Calls `visit` with the string of each entry that has this tag.
  template <class Visit>
  void for_each_string(Elf64_Sxword tag, const Visit& visit) const {
    Path text;
    for (int i = 0; i < count_; ++i)
      if (entries_[i].d_tag == tag &&
          kernel::read_string(file_, strings_ + entries_[i].d_un.d_val, text))
        visit(text);
  }

 private:
  template <class Record>
  bool read(Elf64_Off offset, Record& record) const {
    return syscall(SYS_pread64, file_.number(), &record, sizeof record, offset) == sizeof record;
  }

  template <class Visit>
  void for_each_segment(Elf64_Word type, const Visit& visit) const {
    Elf64_Phdr segment{};
    for (int i = 0; i < header_.e_phnum && read(header_.e_phoff + i * sizeof segment, segment); ++i)
      if (segment.p_type == type) visit(segment);
  }

  Elf64_Off offset_of(Elf64_Addr address) const {
    Elf64_Off offset = 0;
    for_each_segment(PT_LOAD, [&](const Elf64_Phdr& segment) {
      if (address >= segment.p_vaddr && address - segment.p_vaddr < segment.p_filesz)
        offset = segment.p_offset + (address - segment.p_vaddr);
    });
    return offset;
  }

  const kernel::File file_;
  Elf64_Ehdr header_{};
  Elf64_Dyn entries_[256];
  int count_ = 0;
  Elf64_Off strings_ = 0;
};

bool is_redirected(const Place& place) { return !(place.real == place.name.text()); }

/// The folders in which the loader looks for a file's dependencies, before the system's folders.
struct SearchPath {
  /// `name` is the path of `elf`, whose folder replaces $ORIGIN.
  SearchPath(const ElfFile& elf, const Path& name, const char* library_path) {
    const auto add = [&](const Path& list) {
      any_item(list.text(), [&](Path& folder) {
        const char* rest = below(folder.text(), "$ORIGIN");
        if (rest == nullptr) rest = below(folder.text(), "${ORIGIN}");
        if (rest != nullptr) folder = Path(name).to_parent().append(rest);
        uses_origin = uses_origin || rest != nullptr;
        add_item(folders, folder.text());
        return false;
      });
    };
    bool has_run_path = false;
    elf.for_each_string(DT_RUNPATH, [&](const Path&) { has_run_path = true; });
    if (!has_run_path) elf.for_each_string(DT_RPATH, add);
    add(Path(library_path));
    elf.for_each_string(DT_RUNPATH, add);
  }

  Path folders;
  bool uses_origin = false;
};

/// Creates the folder `found.links`, unless it exists.
void prepare_links(Dependencies& found) {
  if (!found.links.empty()) return;
  unsigned attempt = 0;
  do {
    found.links = scratch_file_for("libraries", kernel::call(SYS_gettid), attempt++);
  } while (kernel::mkdir(found.links.text(), S_IRWXU) != 0 && errno == EEXIST);
  found.folders = found.links;
}

/// Adds the direct dependencies of `file` that need help to `found`. Adds those that may have such
/// dependencies themselves to the list `pending`.
void add_dependencies(const Place& file, const char* library_path, Dependencies& found,
                      Path& pending) {
  const ElfFile elf(file);
  const SearchPath search(elf, file.name, library_path);
  // The loader derives $ORIGIN from the real path, so a redirected file misses unchanged libraries.
  const bool has_wrong_origin = search.uses_origin && is_redirected(file);
  Place place;
  const auto is_changed = [&](const Path& folder) {
    return locate(AT_FDCWD, folder.text(), true, place) &&
           (place.entry != Place::Entry::kNone || !place.is_as_given);
  };
  if (!has_wrong_origin && !any_item(search.folders.text(), is_changed)) return;
  elf.for_each_string(DT_NEEDED, [&](const Path& name) {
    Path path = find_library(name.text(), search.folders.text(), place);
    if (path.empty() || (place.is_as_given && !has_wrong_origin) ||
        !add_item(found.names, name.text()))
      return;
    prepare_links(found);
    if (place.is_as_given)
      add_item(found.folders, path.to_parent().text());
    else
      kernel::symlink(place.real.text(), Path(found.links.text(), name.text()).text());
    add_item(pending, place.name.text());
  });
}

/// The part of a loader stub that precedes its strings.
struct StubImage {
  Elf64_Ehdr header;
  Elf64_Phdr segments[3];
  Elf64_Sym null_symbol;
  Elf64_Dyn entries[128];
};

/// Fills in the headers of a stub with `size` bytes, for the same machine as `model`.
void describe_stub(StubImage& image, const Elf64_Ehdr& model, Elf64_Xword size) {
  constexpr Elf64_Xword kAlignment = 1 << 16;  // the largest page size
  constexpr Elf64_Off kEntries = offsetof(StubImage, entries);
  constexpr Elf64_Word kData = PF_R | PF_W;
  image.header = model;
  image.header.e_entry = image.header.e_shoff = image.header.e_shnum = image.header.e_shstrndx = 0;
  image.header.e_phoff = offsetof(StubImage, segments);
  image.header.e_phnum = std::size(image.segments);
  image.segments[0] = {PT_LOAD, kData, 0, 0, 0, size, size, kAlignment};
  image.segments[1] = {PT_DYNAMIC,
                       kData,
                       kEntries,
                       kEntries,
                       kEntries,
                       sizeof image.entries,
                       sizeof image.entries,
                       alignof(Elf64_Dyn)};
  // Without this segment, the loader would make all stacks executable.
  image.segments[2] = {PT_GNU_STACK, kData, 0, 0, 0, 0, 0, 0};
}

}  // namespace

void find_dependencies(const Place& file, const char* library_path, Dependencies& found) {
  const KeepErrno kept;
  Path pending;
  add_dependencies(file, library_path, found, pending);
  any_item(pending.text(), [&](const Path& name) {
    if (Place library; locate(AT_FDCWD, name.text(), true, library))
      add_dependencies(library, library_path, found, pending);
    return false;
  });
}

Path find_library(const char* name, const char* folders, Place& library) {
  Path path;
  const auto holds_it = [&](const Path& folder) {
    path.assign(folder.text()).append("/").append(name);
    return locate(AT_FDCWD, path.text(), true, library) && library.type == S_IFREG;
  };
  if (std::strchr(name, '/') != nullptr || !any_item(folders, holds_it)) path.resize(0);
  return path;
}

Path write_loader_stub(const Place& library, const Dependencies& dependencies) {
  const KeepErrno kept;
  const Path path(dependencies.links.text(), ".stub.so");
  const kernel::File file(path.text(), O_WRONLY | O_CREAT | O_EXCL, S_IRWXU);
  StubImage image{};
  Elf64_Dyn* entry = image.entries;
  Elf64_Xword string_bytes = 1;
  bool has_failed = false;
  const auto write = [&](const void* bytes, std::size_t size, Elf64_Off offset) {
    has_failed |=
        syscall(SYS_pwrite64, file.number(), bytes, size, offset) != static_cast<long>(size);
  };
  const auto add_string = [&](Elf64_Sxword tag, const Path& text) {
    constexpr int kLastEntries = 5;  // the four entries below, and the terminating one
    has_failed |= std::end(image.entries) - entry == kLastEntries;
    if (has_failed) return;
    write(text.text(), text.size() + 1, sizeof image + string_bytes);
    *entry++ = {tag, {string_bytes}};
    string_bytes += text.size() + 1;
  };
  // The loader maps all of these before their own dependencies, which it then finds by name.
  add_string(DT_RPATH, dependencies.folders);
  add_string(DT_NEEDED, library.real);
  any_item(dependencies.names.text(), [&](const Path& name) {
    add_string(DT_NEEDED, name);
    return has_failed;
  });
  *entry++ = {DT_STRTAB, {sizeof image}};
  *entry++ = {DT_STRSZ, {string_bytes}};
  *entry++ = {DT_SYMTAB, {offsetof(StubImage, null_symbol)}};
  *entry = {DT_SYMENT, {sizeof(Elf64_Sym)}};
  describe_stub(image, ElfFile(library).header(), sizeof image + string_bytes);
  write(&image, sizeof image, 0);
  return has_failed ? library.real : path;
}

}  // namespace stepcast::preload
