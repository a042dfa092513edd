/** Formats times, sizes and counts. A no-break space joins a duration and its unit. */

export function clockTime(ms: number): string {
  return new Date(ms).toLocaleTimeString('en-GB')
}

/** Formats a timestamp, without the date if it is today. */
export function formatTimestamp(ms: number): string {
  const at = new Date(ms)
  const isToday = at.toDateString() === new Date().toDateString()
  return isToday ? clockTime(ms) : `${at.toLocaleDateString('en-CA')} ${clockTime(ms)}`
}

export function size(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  if (bytes < 1024 ** 2) return `${(bytes / 1024).toFixed(0)} KiB`
  return bytes < 1024 ** 3 ? `${(bytes / 1024 ** 2).toFixed(1)} MiB` : `${(bytes / 1024 ** 3).toFixed(1)} GiB`
}

export function span(ms: number): string {
  if (ms < 1_000) return `${Math.round(ms)}\u00a0ms`
  if (ms < 120_000) return `${Math.round(ms / 1_000)}\u00a0s`
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)}\u00a0min` : `${Math.round(ms / 3_600_000)}\u00a0h`
}

export function count(number: number, one: string, many: string = `${one}s`): string {
  return `${number.toLocaleString('en-US')} ${number === 1 ? one : many}`
}

export function perSecond(value: number): string {
  const short = value < 0.095 ? value.toPrecision(1) : value.toFixed(1)
  return `${value < 9.95 ? Number(short) : Math.round(value).toLocaleString('en-US')}\u00a0/s`
}

export const utcDay = (ms: number): string => new Date(ms).toISOString().slice(0, 10)
