// Text as one word of a shell command. Every name or path in a command that we print, or in a
// script that we write, goes through these functions. ui/src/shell.ts does the same in the browser.
#pragma once

#include <string>

namespace pharos {

// Quoted for any POSIX shell, if it needs that. Text that a terminal cannot show is spelled out
// with printf, so that the word means the same when it is copied from the screen.
std::string ShellWord(const std::string& text);

// The same for a path. One that begins with a dash gets `./`, or it would be read as an option.
std::string ShellPath(const std::string& path);

}  // namespace pharos
