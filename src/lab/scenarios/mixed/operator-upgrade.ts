/** `skein upgrade finish`: the cluster switches to its newest commands and records under load. */
import { MAX_SUPPORTED_LEVEL } from '../../../platform/base/index.ts'
import type { MixedOperator } from './operator.ts'
import { eventually } from './retry.ts'
import { OLDER_LEVELS } from './shape.ts'

export const UPGRADE: MixedOperator = {
  name: 'upgrade',
  rounds: 2,
  shape: (drawn) => ({ ...drawn, release: drawn.release ?? OLDER_LEVELS.at(-1)?.version ?? '' }),
  start: ({ stage, perform }) => ({
    async act() {
      const isRaised = (): boolean => stage.cluster.leader()?.running?.status().level === MAX_SUPPORTED_LEVEL
      await perform({
        title: 'upgrade finish',
        steps: 1,
        run: async ({ client }) => client.maintenance.finishUpgrade(),
        // A member that is down or has never started has not reported its version.
        allows: ({ code, message }) =>
          (code === 'config-change-refused' || (code === 'unimplemented' && !message.includes('install'))) && 'race',
        checkDone: async () => ((await eventually(stage, isRaised)) ? [] : ['the feature level has not risen']),
      })
    },
  }),
}
