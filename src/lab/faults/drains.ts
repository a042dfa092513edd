/** The drain fault: an operator temporarily moves all replicas off a server, as before maintenance. */
import type { FaultParams } from './fault.ts'
import { TARGET } from './fields.ts'
import { type KindOf, toOne } from './kind.ts'

export const DRAIN_KINDS: { readonly [Kind in 'drain' & keyof FaultParams]: KindOf<Kind> } = {
  drain: {
    weight: 0,
    lasts: 3,
    fields: { target: TARGET },
    draw: (chance) => ({ target: chance.target() }),
    begin: (stage, { target }) => toOne(stage, target, (server) => stage.operator.drain(server)),
  },
}
