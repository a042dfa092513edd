/** Encodes the `spaces` peer frame, in which a server advertises its replicas. See peer-types.ts for the fields. */
import type { GroupId } from '../../platform/base/index.ts'
import type { Announcement, ServedReplica, ServerSite, SpaceStats, SpacePort } from './peer-types.ts'
import { MAX_SPACE_PORTS } from './peer-types.ts'
import { spaceName } from './space-change.ts'
import { isFailureDomainName } from './space-rules.ts'
import type { Codec, Fields } from './codec.ts'
import { checked, count, flag, group, list, member, optional, record, term, text } from './codec.ts'

const MAX_ADDRESS_BYTES = 300

const stats = optional(record<SpaceStats>({ sizeBytes: count, writesPerMinute: count }))
const failureDomainName = checked(text(), isFailureDomainName, 'a malformed zone or machine')
const groups = list(group)

/**
 * The list of unsplittable shards is omitted if empty, for releases without sharded spaces. With such servers it always
 * is.
 */
const unsplittableShards: Codec<readonly GroupId[]> = {
  put: (writer, full) => (full.length > 0 ? groups.put(writer, full) : undefined),
  get: (reader) => (reader.fault !== undefined || reader.at === reader.bytes.length ? [] : groups.get(reader)),
  leastBytes: 0,
}

export const SPACES_FRAME_FIELDS: Fields<Announcement> = {
  copies: list(
    record<ServedReplica>({ space: group, name: spaceName, term, leader: optional(member), figures: stats }),
  ),
  ports: list(record<SpacePort>({ name: spaceName, address: text(MAX_ADDRESS_BYTES) }), 0, MAX_SPACE_PORTS),
  site: record<ServerSite>({ zone: failureDomainName, machine: failureDomainName }),
  isFull: flag,
  figures: stats,
  fullFolders: unsplittableShards,
}

export const ANNOUNCEMENT: Codec<Announcement> = record<Announcement>({ ...SPACES_FRAME_FIELDS, fullFolders: groups })
