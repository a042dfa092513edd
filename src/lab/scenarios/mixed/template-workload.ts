/** Makes a workload of `mixed` from a scenario's template. */
import type { Stage } from '../../run-case.ts'
import { type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { insist } from './retry.ts'
import type { CompletedRestore, MixedWorkload, WorkloadHooks } from './workload.ts'

type Additions<State> = Partial<MixedWorkload> &
  Pick<WorkloadHooks, 'revertible'> & {
    /** It is repeated after a transient error. */
    readonly checkRestored?: (restored: CompletedRestore, state: State) => Promise<unknown>
  }

export function fromTemplate<State>(
  template: ScenarioTemplate<State, readonly [stage: Stage]>,
  { revertible, checkRestored, ...more }: Additions<State> = {},
): MixedWorkload {
  const { server } = template
  const name = template.name
  return {
    name,
    ...(server !== undefined && { server }),
    start(stage, { clients }) {
      const hooks = startTemplate(template, stage, clients, name)
      return {
        ...hooks,
        ...(revertible && { revertible }),
        ...(checkRestored && {
          checkRestored: async (restored) =>
            void (await insist(stage, async () => checkRestored(restored, hooks.state))),
        }),
      }
    },
    ...more,
  }
}
