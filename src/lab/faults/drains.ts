/** The drain fault: an operator temporarily moves all replicas off a server, as before maintenance. */
import type { FaultParams } from './fault.ts'
import { TARGET } from './param-validation.ts'
import { type KindOf, withTarget } from './kind.ts'

export const DRAIN_KINDS: { readonly [Kind in 'drain' & keyof FaultParams]: KindOf<Kind> } = {
  drain: {
    weight: 0,
    relativeDuration: 3,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    inject: (stage, { target }) => withTarget(stage, target, (server) => stage.operator.drain(server)),
  },
}
