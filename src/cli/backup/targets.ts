/** Opens the place that a person names for backups with files: a directory, or a bucket of an S3 server. */
import type { Target } from '../../ops/backup/index.ts'
import { openBucket, withDeadlines } from '../../ops/backup/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { openDirectory } from './directory-target.ts'
import { s3Sender } from './s3-sender.ts'
import { isBucket, settingsOf } from './s3-settings.ts'

export type OpenTarget = (world: World) => Target

/** Refuses a bucket that the command line does not describe whole. */
export function targetAt(place: string, parsed: Parsed, output: Output): OpenTarget {
  if (!isBucket(place)) return (world) => withDeadlines(world, openDirectory(place))
  const { url, ca, ...settings } = settingsOf(place, parsed)
  const onWeak = (): void =>
    output.progress(
      `${url.host} does not know If-None-Match. So the command waits some seconds to see whether another one writes there as well.`,
    )
  let hasWarned = false
  const onDeleteMarker = (name: string): void => {
    if (hasWarned || !name.startsWith('moments/')) return
    hasWarned = true
    output.progress(
      `warning: the bucket ${settings.bucket} keeps versions, so pruning frees space only when a lifecycle rule expires the noncurrent ones`,
    )
  }
  return (world) =>
    withDeadlines(
      world,
      openBucket({ ...settings, world, host: url.host, send: s3Sender(url, ca), onWeak, onDeleteMarker }),
    )
}
