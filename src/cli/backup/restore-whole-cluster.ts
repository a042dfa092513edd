/** `skein restore BACKUP --whole-cluster`: restores everything into a running, empty cluster. */
import type { Client } from '../../client/index.ts'
import {
  abandonRestore,
  inspectCluster,
  previewWholeCluster,
  readAwaitedParts,
  restoreWholeCluster,
} from '../../ops/restore/index.ts'
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import { withClient, type CommandSession } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { resumeBackups } from './adopt.ts'
import { printMissing } from './restore-missing.ts'
import { printNoObjects, printObjects } from './restore-objects.ts'
import { printPlan } from './restore-plan.ts'
import { showProgress } from './restore-progress.ts'
import { lacksObjects, openSource, restoreOptions, withRestore, type RestoreSource } from './restore-source.ts'

const OTHER_MODES = ['space', 'bucket', 'up-data', 'name', 'cluster', 'cluster-token', 'servers', 'port'] as const

export async function restoreCluster(parsed: Parsed, output: Output): Promise<number> {
  const misplaced =
    [...OTHER_MODES, 'cluster-key-file'].find((name) => parsed.text(name) !== undefined) ??
    ['all-spaces', 'follow', 'force'].find((name) => parsed.flag(name))
  if (misplaced !== undefined) usage(`--${misplaced} cannot be used with --whole-cluster`)
  const [location] = parsed.positionals
  if (location === undefined) return abandon(parsed, output)
  // A mistyped option must fail before the connection.
  restoreOptions(parsed)
  return withClient(parsed, async (client, session) => {
    const status = await inspectCluster({ client, addresses: session.endpoints.addresses })
    // Resume with the same snapshot, even if the backup target has a newer one by now.
    const source = await openSource(session.world, location, parsed, output, status.restore?.snapshot || undefined)
    const { restore: earlier } = status
    if (earlier !== undefined && earlier.done < earlier.steps && !output.json)
      output.print(`resuming at step ${earlier.done + 1} of ${earlier.steps}`)
    const hasCredentials = session.options.auth !== undefined || session.options.tls?.cert !== undefined
    return restoreEverything(parsed, output, { client, session, status, source, hasCredentials })
  })
}

type EmptyCluster = {
  readonly client: Client
  readonly session: CommandSession
  readonly status: StatusResponse
  readonly source: RestoreSource
  /** Whether the client is still admitted once the backup's users are in place. */
  readonly hasCredentials: boolean
}

/** Restores, or prints the plan. Resolves with the exit code. */
export async function restoreEverything(
  parsed: Parsed,
  output: Output,
  { client, session, status, source, hasCredentials }: EmptyCluster,
): Promise<number> {
  let isExact = source.snapshot?.isPartial !== true
  const onInexact = (): void => void (isExact = false)
  const exitCode = await withRestore(
    { ...restoreOptions(parsed), client, output, onInexact },
    session,
    source,
    async (restore) => {
      const clusterRestore = {
        ...restore,
        status,
        snapshot: source.snapshot?.name ?? '',
        hasCredentials,
      }
      if (parsed.flag('dry-run'))
        return printPlan(restore, await previewWholeCluster(clusterRestore), lacksObjects(source))
      const display = showProgress(output)
      const failed = await restoreWholeCluster({
        ...clusterRestore,
        ...display,
        onObjects: (restored) => void printObjects(display.output, restored, restore.objects?.saved),
      }).finally(display.close)
      const awaited = source.saved.rescue && (await readAwaitedParts(client))
      const code = awaited
        ? printMissing(output, restore, awaited.parts)
        : printOutcome(output, source, failed, isExact)
      await resumeBackups(parsed, output, source, session)
      return code
    },
  )
  return isExact ? exitCode : EXIT.refused
}

function printOutcome(output: Output, source: RestoreSource, failed: readonly string[], isExact: boolean): number {
  const { snapshot } = source
  const code = lacksObjects(source) ? printNoObjects(output) : EXIT.ok
  if (output.json) output.object({ event: 'restored', snapshot: snapshot?.name, failed })
  else if (failed.length === 0 && isExact) output.print('The restore of the cluster is complete.')
  else if (failed.length === 0)
    output.print('The restore of the cluster has finished, but some data is missing or inexact: see the warnings.')
  else {
    output.print(`The restore of the cluster has finished, but these are incomplete: ${failed.join(', ')}.`)
    output.print(
      '  Restore them with --space or --bucket, from an intact snapshot. Delete a space first if it is in use.',
    )
  }
  return failed.length === 0 ? code : EXIT.refused
}

async function abandon(parsed: Parsed, output: Output): Promise<number> {
  return withClient(parsed, async (client) => {
    const cluster = await abandonRestore(client)
    // Abandoning records every remaining step as failed.
    const wasFinished = cluster?.failed.length === 0
    if (output.json) output.object({ event: 'abandoned' })
    else if (wasFinished) output.print('The restore of the cluster had already finished: there is nothing to abandon.')
    else output.print('The restore is abandoned. The cluster keeps what it has, and can be backed up again.')
    return EXIT.ok
  })
}
