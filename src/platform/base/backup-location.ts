/** Tells a bucket from a directory. Any text would pass for a path, and put a backup on the disk that it should outlive. */
import { refuse } from './failure.ts'

const DRIVE = /^[a-z]:[\\/]/i
/** As in `shop-2026-03-01T14:30:00+01:00.skein`. */
const TIME_OF_DAY = /[T_ -]\d\d(?::\d\d)+(?:[+-]\d\d:\d\d)?(?!\d)/g
const HOST = /^(?:[a-z\d-]+\.){2,}(?:com|net|org|io|cloud|dev|eu)$/i
const AS_PATH =
  'A bucket is s3://BUCKET/PREFIX, with any provider’s endpoint as an option. To name such a path, begin it with ./'

/** Throws `invalid-request` unless it is `s3://…`, or plainly a path. */
export function isBucketLocation(location: string): boolean {
  const problem = problemOf(location)
  // A URL may have a password.
  const shown = JSON.stringify(location.replace(/\/\/.*@/, '//…@'))
  if (problem !== undefined) refuse('invalid-request', `the location ${shown} ${problem}`, AS_PATH)
  return location.startsWith('s3://')
}

function problemOf(location: string): string | undefined {
  if (location.trim() !== location) return 'begins or ends with white space'
  if (/^["'`‘“„<]|["'`’”“>]$/.test(location)) return 'has quotes around it'
  if (location.startsWith('s3://') || DRIVE.test(location)) return undefined
  const [first = ''] = location.split('/', 1)
  if (/^[~$]|^%\w+%/.test(first)) return 'begins with a name that no shell has expanded'
  const isRemote = first.replaceAll(TIME_OF_DAY, '').includes(':') || HOST.test(first)
  return isRemote || /^s3\/\//i.test(location) ? 'is another URL or a remote path, which Skein cannot reach' : undefined
}
