/** `skein restore --dry-run`: prints the plan of a restore, and exits as the restore would. */
import { count } from '../../ops/health/index.ts'
import type { ObjectsPlan, PlannedSpace, Restore, RestorePlan } from '../../ops/restore/index.ts'
import { backlogField, isComplete, printBacklog } from '../../ops/restore/index.ts'
import { DEFAULT_REPLICAS, SkeinError } from '../../platform/base/index.ts'
import { publicPatterns } from '../data/bucket-public.ts'
import { EXIT } from '../exit.ts'
import { inOneLine } from '../printable.ts'

export const NOTHING_CHANGED = 'This was a dry run: nothing was changed.'

type PlanReader = Pick<Restore, 'output' | 'commandLine'> & { readonly saved: Pick<Restore['saved'], 'pausesQueues'> }

/** `lacksObjects` is true if the restore would report that its snapshot has no objects. */
export function printPlan(restore: PlanReader, plan: RestorePlan, lacksObjects = false): number {
  const { output, commandLine, saved } = restore
  const { spaces, objects, refusal } = plan
  const backlog = spaces.flatMap((one) =>
    'kind' in one && !('reason' in one.plan) ? [{ space: one.name, queues: one.queues }] : [],
  )
  if (!output.json) for (const space of spaces) output.print(describeSpace(space))
  const pausesQueues = saved.pausesQueues === true
  const arePaused = printBacklog({ output, commandLine, pausesQueues, isDryRun: true }, backlog)
  if (output.json) {
    for (const space of spaces) output.object({ dryRun: true, ...fieldsOf(space) })
    if (objects !== undefined) output.object({ dryRun: true, ...fieldsOfObjects(objects) })
  } else {
    if (objects !== undefined) for (const line of describeObjects(objects)) output.print(line)
    if (lacksObjects) output.print('No objects would be restored: this snapshot has none.')
    output.print(NOTHING_CHANGED)
  }
  if (refusal !== undefined) throw new SkeinError(refusal)
  if (plan.lacksSpaces || !arePaused || (objects !== undefined && !isComplete(objects))) return EXIT.refused
  return lacksObjects ? EXIT.withoutFiles : EXIT.ok
}

function fieldsOf(space: PlannedSpace): Record<string, unknown> {
  const { name, place: location, plan } = space
  const common = { space: name, file: location, path: plan.type }
  const backup = 'kind' in space && { kind: space.kind, keys: space.keys }
  if ('reason' in plan) return { ...common, ...backup, reason: plan.reason.message }
  const reason = plan.type === 'values' ? plan.obstacle?.why : undefined
  return {
    ...common,
    ...backup,
    creates: plan.creates,
    resumes: plan.resumes,
    reason,
    ...('queues' in space && backlogField(space.queues)),
  }
}

const fieldsOfObjects = ({ refusal, ...counts }: ObjectsPlan): Record<string, unknown> =>
  refusal === undefined ? counts : { path: 'refused', reason: refusal.message }

const PATHS = { revisions: 'with their revisions', merge: 'by merging', values: 'by value' } as const

function describeSpace(space: PlannedSpace): string {
  const { name, place: location } = space
  if (!('kind' in space)) return `${name} would not be restored: ${space.plan.reason.message}`
  const { plan, kind, keys, replicas = DEFAULT_REPLICAS } = space
  if (plan.type === 'refused') return `${name} cannot be restored: ${plan.reason.message}`
  if (plan.type === 'in-use') return `${name} would stay as it is: ${plan.reason.message}`
  const description = `${name} would get ${keys === undefined ? 'all values' : count(keys, 'key')} from ${location}, ${PATHS[plan.type]}`
  if (plan.creates) return `${description}, as a new ${kind} space with ${count(replicas, 'replica')}`
  return plan.resumes ? `${description}, resuming an interrupted restore` : description
}

function describeObjects(plan: ObjectsPlan): readonly string[] {
  const { files, kept, damaged, wasDeleted, buckets, newBuckets, refusal } = plan
  if (refusal !== undefined) return [`The objects cannot be restored: ${refusal.message}`]
  const patterns = plan.publicBuckets.flatMap(publicPatterns)
  return [
    `${count(files, 'object')} would be restored${buckets.length === 0 ? '' : ` in ${buckets.join(', ')}`}`,
    ...(newBuckets.length > 0 ? [`  New buckets: ${newBuckets.join(', ')}`] : []),
    ...(patterns.length > 0 ? [`  Public in the backup: ${patterns.join(', ')}`] : []),
    ...(kept.length > 0 ? [`  ${count(kept.length, 'existing object')} would stay. --force replaces them.`] : []),
    ...(wasDeleted ? ['  The object was already deleted when this backup was made.'] : []),
    ...damaged.map(({ name, reason }) => `  Damaged in the backup: ${inOneLine(name)}: ${inOneLine(reason)}`),
  ]
}
