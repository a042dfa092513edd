/** Measures disk usage. */
import { lstatSync, readdirSync, type Stats } from 'node:fs'
import { join } from 'node:path'

/** The disk usage of the files below a directory. Ignores files deleted during the walk. */
export function usedBytes(directory: string, sizeOf: (file: Stats, name: string) => number): number {
  let bytes = 0
  for (const name of namesIn(directory)) {
    const path = join(directory, name)
    const found = lstatSync(path, { throwIfNoEntry: false })
    if (found?.isDirectory() === true) bytes += usedBytes(path, sizeOf)
    else if (found !== undefined) bytes += sizeOf(found, name)
  }
  return bytes
}

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    return []
  }
}
