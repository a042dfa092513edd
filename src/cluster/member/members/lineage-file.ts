/** The file `lineage`: a checksum and a `StoredLineage`. Older versions leave it alone, so it survives a downgrade. */
import {
  equalBytes,
  err,
  failure,
  ok,
  readU32,
  writeU32,
  type Done,
  type Failure,
} from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { STORED_LINEAGE, type StoredLineage } from '../../../protocol/wire/index.ts'
import { replaceMemberHint, type Identity } from './identity.ts'

const FILE = 'lineage'
const CHECKSUM_BYTES = 4
/** A peer takes 52 bytes. */
const MAX_FILE_BYTES = 16 * 1024 * 1024

/** Errors: those of the disk, and wrong-instance if the directory was found to be outdated. */
export function openLineage(world: World, directory: string, identity: Identity, done: Done<StoredLineage>): void {
  const { instance, incarnation } = identity
  const empty: StoredLineage = { instance, marks: [], knownFrom: 0n, peers: [], outdated: undefined }
  world.disk.readWhole(`${directory}/${FILE}`, MAX_FILE_BYTES, (read) => {
    if (!read.ok) return done(read.error.code === 'not-found' ? ok(empty) : read)
    const stored = parse(world, read.value)
    if (stored === undefined) {
      // Damage is no evidence of a rollback, so every earlier mark passes.
      world.diagnostics.log('warn', 'lineage-damaged', { directory })
      return done(ok({ ...empty, knownFrom: incarnation }))
    }
    if (!equalBytes(stored.instance, instance)) return done(ok(empty))
    if (stored.outdated !== undefined) return done(err(outdatedFailure(identity, directory, stored.outdated)))
    return done(ok(stored))
  })
}

function parse(world: World, bytes: Uint8Array): StoredLineage | undefined {
  const body = bytes.subarray(CHECKSUM_BYTES)
  if (body.length === 0 || readU32(bytes, 0) !== world.checksum(body)) return undefined
  const decoded = STORED_LINEAGE.decode(body)
  return decoded.ok ? decoded.value : undefined
}

export function saveLineage(world: World, directory: string, lineage: StoredLineage, done: Done<void>): void {
  const body = STORED_LINEAGE.encode(lineage)
  const checksum = new Uint8Array(CHECKSUM_BYTES)
  writeU32(checksum, 0, world.checksum(body))
  world.disk.replace(`${directory}/${FILE}`, [checksum, body], done)
}

export function outdatedFailure({ name, member, address }: Identity, directory: string, evidence: string): Failure {
  const message = `${directory} is an outdated directory of ${name}, from a disk that was rolled back or copied: ${evidence}. It may lack votes and writes, so this server stops`
  return {
    ...failure('wrong-instance', message, { member, isOutdated: true }),
    hint: `If ${name} runs elsewhere, leave this copy stopped: a second cluster is made by restoring a backup. If the quorum is lost, rescue its data with skein backup create TARGET --from-directory ${directory}. Else start ${name} on its newest directory. If that is gone, ${replaceMemberHint(name, address)}`,
  }
}
