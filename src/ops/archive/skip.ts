/** The log entry by which a restored space never issues a revision again that a lost write may have had. */
import { logIndex, memberId, spaceId, type GroupId, type Term } from '../../platform/base/index.ts'
import { encodeCommand, SKIP_COMMAND, type ArchiveState } from '../../protocol/wire/index.ts'
import type { LogEntry } from '../../storage/wal/index.ts'

/** More than a space can have issued since the last record. */
const SKIPPED_REVISIONS = 1_000_000_000

export const revisionAfter = ({ revision }: ArchiveState): number => revision + SKIPPED_REVISIONS

/** The group's only voter may append to its own log, in the term of its last entry. */
export function skipEntry(
  group: GroupId,
  last: { readonly index: number; readonly term: Term },
  revision: number,
): LogEntry {
  const origin = { server: memberId(1n), incarnation: 0n, sequence: 0, completedBelow: 0, session: undefined }
  const data = encodeCommand({
    ...origin,
    kind: 'skip',
    space: spaceId(group),
    body: SKIP_COMMAND.encode({ revision }),
  })
  return { index: logIndex(last.index + 1), term: last.term, type: 'normal', data }
}
