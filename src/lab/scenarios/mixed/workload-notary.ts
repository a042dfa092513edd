/**
 * A notary follows the shared space, so it signs the writes of the other workloads and of undo. It must raise no false
 * alarm, and its audit must tell exactly what a restored space lacks.
 */
import { type Client, connectClient } from '../../../client/index.ts'
import { audit } from '../../../ops/notary/index.ts'
import type { Stage } from '../../run-case.ts'
import { writeAuditEntry } from '../notary.ts'
import { type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { awaitSigned, checkSigned, createNotary, runNotary, type SimNotary } from '../sim-notary.ts'
import { spaceOf } from './operator.ts'
import { insist, unless } from './retry.ts'
import type { CompletedRestore, MixedWorkload } from './workload.ts'

type State = { readonly notary: SimNotary; readonly tally: { auditedKeys: number; rollbacksFound: number } }

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'notary',
  summary: 'a notary is killed repeatedly, and signs exactly what all clients and operators have written',
  begin: (stage) => ({ notary: createNotary(stage), tally: { auditedKeys: 0, rollbacksFound: 0 } }),
  prepare: async (_client, { notary }) => void runNotary(notary),
  act: writeAuditEntry,
  settle,
  check: ({ notary }) => notary.problems,
  tally: ({ notary: { tree, kills, closed }, tally }) => ({
    ...tally,
    signed: tree.signed,
    kills,
    closed: closed.length,
  }),
}

export const AUDIT_LOG: MixedWorkload = {
  name: TEMPLATE.name,
  start(stage) {
    const hooks = startTemplate(TEMPLATE, stage, 1, TEMPLATE.name)
    return { ...hooks, checkRestored: async (restored) => auditRestored(hooks.state, restored) }
  },
}

async function settle(client: Client, { notary, tally }: State): Promise<void> {
  const { stage, problems } = notary
  let found: readonly string[] | undefined
  // An automatic compaction may overtake the comparison.
  while (found === undefined) found = await checkSigned(notary, client).catch(unless('compacted'))
  problems.push(...found)
  const { journal } = notary
  if (journal === undefined) return
  const { differences, equalKeys } = await insist(stage, async () => audit(client, journal))
  tally.auditedKeys = equalKeys
  for (const { revision } of differences)
    problems.push(`notary: the audit of an intact space rejects revision ${revision}`)
}

async function auditRestored({ notary, tally }: State, { root, name, revision }: CompletedRestore): Promise<void> {
  const { stage, problems } = notary
  if (revision === undefined) return
  const { simulation, cluster, access } = stage
  const client = connectClient(simulation.process('model').world, { ...access, endpoints: cluster.endpoints })
  const unsaved = await insist(stage, async () => client.put('notary/after-backup', ''))
  client.close()
  // Faults may still keep it from signing. `settle` reports a notary that never does.
  const journal = await awaitSigned(notary, unsaved.revision)
  if (journal === undefined) return
  const { from, hasGap, differences } = await insist(stage, async () => audit(spaceOf(root, name), journal))
  // Without the history around the backup, the audit cannot date the rollback.
  if (hasGap || from > revision) return
  const [first] = differences
  if (first === undefined) problems.push(`notary: the audit misses that ${name} is rolled back to revision ${revision}`)
  else if (first.revision <= revision)
    problems.push(`notary: revision ${first.revision} of the restored space ${name} is not as it was signed`)
  else tally.rollbacksFound++
}
