/** Formats durations, sizes and lists of names. */

/** A no-break space, which keeps a number with its unit. */
const NO_BREAK_SPACE = '\u00a0'

/** Formats a duration in one unit: `485 ms`, `2.1 s`, `54 s`, `27 min`. */
export function formatDuration(ms: number): string {
  if (ms < 950) return `${Math.round(ms)}${NO_BREAK_SPACE}ms`
  if (ms < 9_950) return `${(ms / 1_000).toFixed(1)}${NO_BREAK_SPACE}s`
  if (ms < 119_500) return `${Math.round(ms / 1_000)}${NO_BREAK_SPACE}s`
  if (ms < 119.5 * 60_000) return `${Math.round(ms / 60_000)}${NO_BREAK_SPACE}min`
  return ms < 47.5 * 3_600_000
    ? `${Math.round(ms / 3_600_000)}${NO_BREAK_SPACE}h`
    : `${Math.round(ms / 86_400_000)}${NO_BREAK_SPACE}days`
}

/** Formats bytes in binary units, such as `12 KiB`. */
export function formatSize(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  if (bytes < 1024 ** 2) return `${(bytes / 1024).toFixed(0)} KiB`
  return bytes < 1024 ** 3 ? `${(bytes / 1024 ** 2).toFixed(1)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`
}

/** Joins names as in `S1, S2 and 3 more`. */
export function formatList(names: readonly string[]): string {
  if (names.length > 4) return `${names.slice(0, 3).join(', ')} and ${names.length - 3} more`
  return names.length < 2 ? (names[0] ?? '') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/** A number with its noun, as in `1 key` or `7 keys`. */
export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}
