/** The section of `skein status` on server versions. */
import { compareVersions } from '../../platform/base/index.ts'
import { canFinishUpgrade, versionsIn, type ClusterState } from '../../ops/health/index.ts'

/** During an upgrade, lists the servers on an older version and says when it can be finished. */
export function describeVersions(cluster: ClusterState, command: (words: string) => string): readonly string[] {
  const versions = versionsIn(cluster)
  const newest = versions.reduce((a = '', b = '') => (compareVersions(a, b) < 0 ? b : a), '') ?? ''
  const older = cluster.probes.flatMap(({ name }, i) => {
    const version = versions[i]
    return version !== undefined && compareVersions(version, newest) < 0 ? [`${name} (${version})`] : []
  })
  return [
    ...(older.length > 0 ? [`An older version runs on ${older.join(', ')}: install ${newest} there too.`] : []),
    ...(canFinishUpgrade(cluster)
      ? [`The upgrade can be finished, which enables its features and leaves no way back: ${command('upgrade finish')}`]
      : []),
  ]
}
