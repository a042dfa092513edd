/** `skein backup adopt TARGET`: lets a cluster continue the backups of the one that it replaces. */
import { basename } from 'node:path'
import { adoptTarget, ownerOf, type Manifest } from '../../ops/backup/index.ts'
import { count } from '../../ops/health/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { withClient, type CommandSession } from '../client-session.ts'
import { EXIT } from '../exit.ts'
import { clusterOptions } from '../follow-up.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { SNAPSHOT_OF_ARCHIVE } from './known-target.ts'
import { adoptCommand, adviseAdoption } from './restore-advice.ts'
import { withObjectCalls, type RestoreSource } from './restore-source.ts'
import { lockHolder, targetAt } from './targets.ts'

export async function adopt(location: string, parsed: Parsed, output: Output): Promise<number> {
  const openTarget = await targetAt(location, parsed, output)
  return withClient(parsed, async (client, session) => {
    const { world } = session
    const owner = await ownerOf(client, await client.spaces.list(), false)
    const adopted = await adoptTarget({ world, target: await openTarget(world) }, { ...owner, ...lockHolder(output) })
    const snapshots = adopted.length
    await noteLastBackup(session, output, adopted.findLast(({ manifest }) => manifest?.files !== undefined)?.manifest)
    if (output.json) output.object({ event: 'adopted', ...owner, snapshots })
    else {
      output.print(`${location} now takes the backups of the cluster ${owner.cluster}, and of no other.`)
      output.print(`  It has ${count(snapshots, 'snapshot')}, which skein backup prune treats like the new ones.`)
    }
    return EXIT.ok
  })
}

/** Gives the cluster a snapshot's time as that of its last backup, so that it warns if no other follows. */
async function noteLastBackup(session: CommandSession, output: Output, snapshot: Manifest | undefined): Promise<void> {
  if (snapshot === undefined) return
  const backup = { madeMs: snapshot.endedMs, lacksInstant: snapshot.instant?.isCommon === false }
  await withObjectCalls(session, async (calls) => calls.noteBackup(backup)).catch(({ message }: Error) =>
    output.progress(`warning: the cluster will not report missing backups until it has made one: ${message}`),
  )
}

/** After a restore from a target, arms the warning about old backups, and says how they continue. */
export async function resumeBackups(
  parsed: Parsed,
  output: Output,
  { place: location, snapshot }: RestoreSource,
  session: CommandSession,
): Promise<void> {
  if (snapshot === undefined || basename(location).startsWith(SNAPSHOT_OF_ARCHIVE)) return
  await noteLastBackup(session, output, snapshot.manifest)
  if (!output.json) adviseAdoption(output, adoptCommand(parsed, location) + clusterOptions(parsed))
}

/** Replaces the placeholder in the hint of a refused backup with a command that is ready to paste. */
export function withAdoptCommand(error: unknown, parsed: Parsed, location: string): unknown {
  if (!(error instanceof SkeinError) || error.code !== 'wrong-cluster') return error
  const { code, message, retryable } = error
  const hint = error.hint.replace(
    'skein backup adopt TARGET',
    () => adoptCommand(parsed, location) + clusterOptions(parsed),
  )
  return new SkeinError({ code, message, retryable, hint })
}
