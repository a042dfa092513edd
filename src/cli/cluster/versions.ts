/** What `skein status` says about the versions of the servers. */
import { compareVersions, describeLevel, firstWith, LEVELS } from '../../platform/base/index.ts'
import { commandName } from '../name.ts'
import { canFinishUpgrade, levelIn, versionsIn } from '../../ops/health/index.ts'
import type { Standing } from '../../ops/health/index.ts'

/**
 * Tells an operator during an upgrade which servers are older, and whether the cluster can go back to the old version.
 */
export function aboutVersions(standing: Standing): readonly string[] {
  const versions = versionsIn(standing)
  const newest = versions.reduce((a = '', b = '') => (compareVersions(a, b) < 0 ? b : a), '') ?? ''
  const older = standing.asked.flatMap(({ name }, i) => {
    const version = versions[i]
    return version !== undefined && compareVersions(version, newest) < 0 ? [`${name} (${version})`] : []
  })
  const level = levelIn(standing)
  return [
    ...(older.length > 0 ? [`An older version runs on ${older.join(', ')}: install ${newest} there too.`] : []),
    ...(canFinishUpgrade(standing)
      ? [
          `The upgrade can be finished, which makes queues faster and leaves no way back: ${commandName()} upgrade finish`,
        ]
      : []),
    // This is left out after a finished upgrade and in a new cluster, because it is no news there.
    ...(level > 0 && (level < LEVELS.commands || older.length > 0)
      ? [`The cluster uses ${describeLevel(level)}, so it no longer accepts servers older than ${firstWith(level)}.`]
      : []),
  ]
}
