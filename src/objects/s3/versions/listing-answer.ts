/** ListObjectVersions. Clients also use it to empty unversioned buckets. */
import type { Result } from '../../../platform/base/index.ts'
import { latin1, ok, utf8 } from '../../../platform/base/index.ts'
import { BEHIND_IDS, FIRST_ID, isVersionId, versionPlace } from '../../metadata/index.ts'
import { xmlAnswer } from '../answer.ts'
import type { Ask } from '../ask.ts'
import { markedIn, markerOf, mostOf, OWNER, writerOf } from '../listing-answers.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { Operation } from '../service-types.ts'
import { isoDate } from '../times.ts'
import type { Tree } from '../xml.ts'
import type { VersionEntry, WantedVersions } from './listing.ts'
import { listVersions } from './listing.ts'
import { idOf, NULL_VERSION } from './names.ts'

export const listAllVersions: Operation = (context, ask, reply) => {
  const asked = wantedIn(ask)
  if (!asked.ok) return reply(asked)
  const wanted = asked.value
  return listVersions(context, ask, wanted, (page) => {
    if (!page.ok) return reply(page)
    const { entries } = page.value
    const last = entries.at(-1)
    // With `max-keys=0` the response is never truncated.
    const isTruncated = page.value.isTruncated && last !== undefined
    const written = writerOf(ask)
    const tree: Tree = [
      ['Name', ask.bucket],
      ['Prefix', written(wanted.prefix)],
      ['KeyMarker', written(wanted.after)],
      ['VersionIdMarker', ask.parameters.get('version-id-marker') ?? ''],
      ['Delimiter', wanted.delimiter === '' ? undefined : written(wanted.delimiter)],
      ['MaxKeys', wanted.most],
      ['EncodingType', ask.parameters.get('encoding-type')],
      ['IsTruncated', isTruncated],
      ...(isTruncated ? nextOf(ask, last) : []),
      ...entries.map((entry) => elementOf(entry, written)),
    ]
    return reply(ok(xmlAnswer('ListVersionsResult', tree)))
  })
}

function wantedIn(ask: Ask): Result<WantedVersions, Problem> {
  const { parameters } = ask
  const find = (name: string): string => latin1(utf8(parameters.get(name) ?? ''))
  const most = mostOf(ask)
  if (!most.ok) return most
  const [after, version] = [markedIn(ask, 'key-marker'), find('version-id-marker')]
  if (after === '' && version !== '')
    return problem('InvalidArgument', 'A version-id-marker needs the key-marker that came with it.')
  // Older releases returned the marker `null`, when an object had only one version.
  const id = version === '' || version === NULL_VERSION ? BEHIND_IDS : version
  if (!isVersionId(id)) return problem('InvalidArgument', 'The version-id-marker is not one of this server.')
  const afterVersion = after === '' ? '' : versionPlace(after, id)
  return ok({ prefix: find('prefix'), delimiter: find('delimiter'), after, afterVersion, most: most.value })
}

/**
 * The marker is an internal id, never `null`: clients delete a page before requesting the next, and a deleted null
 * version could not be located.
 */
const nextOf = (ask: Ask, last: VersionEntry): Tree => [
  ['NextKeyMarker', markerOf(ask, 'group' in last ? last.group : last.key)],
  ['NextVersionIdMarker', 'group' in last ? BEHIND_IDS : last.head.version || FIRST_ID],
]

function elementOf(entry: VersionEntry, written: (key: string) => string): Tree[number] {
  if ('group' in entry) return ['CommonPrefixes', [['Prefix', written(entry.group)]]]
  const { key, head, isLatest } = entry
  const common: Tree = [
    ['Key', written(key)],
    ['VersionId', idOf(head)],
    ['IsLatest', isLatest],
    ['LastModified', isoDate(head.modifiedMs)],
  ]
  if (head.isMarker) return ['DeleteMarker', [...common, ['Owner', OWNER]]]
  const content: Tree = [
    ['ETag', `"${head.etag}"`],
    ['Size', head.sizeBytes],
    ['StorageClass', 'STANDARD'],
    ['Owner', OWNER],
  ]
  return ['Version', [...common, ...content]]
}
