/**
 * Jepsen's register workload: read, write and compare-and-set. Few distinct values, so that the checker must search for
 * the write that each read saw.
 */
import { codecs, type View } from '../../client/index.ts'
import { createRecord, checkRecord, type Record } from './history-recorder.ts'
import type { ScenarioTemplate, OperationContext } from './scenario-template.ts'

const VALUES = 5
/** Operations per client on each register. More make the linearizability check slower. */
const EACH = 10

/** The client operations that the register workload needs. */
export type Registers = Pick<View<number>, 'get' | 'put' | 'when' | 'op' | 'txn'>

/** Performs a random read, write or compare-and-set on the key. */
export async function useRegister(
  { id, fraction, integer }: Pick<OperationContext, 'id' | 'fraction' | 'integer'>,
  view: Registers,
  key: string,
  record: Record,
): Promise<void> {
  const [expected, value] = [integer(1, VALUES), integer(2, VALUES)]
  const invocation = { process: id, key }
  if (fraction(0) < 0.4)
    return record.run(
      { ...invocation, f: 'read', value: null, isRead: true },
      async () => (await view.get(key))?.value ?? null,
    )
  if (fraction(0) < 0.7)
    return record.run({ ...invocation, f: 'write', value }, async () => {
      await view.put(key, value)
      return value
    })
  return record.run({ ...invocation, f: 'cas', value: [expected, value] }, async () => {
    const is = view.when(key).value.equals(expected)
    const { succeeded } = await view.txn().if(is).do(view.op.put(key, value)).commit()
    // Record a failed compare-and-set as a completed operation: it shows that the register held another value.
    return succeeded ? [expected, value] : false
  })
}

export const REGISTER: ScenarioTemplate<Record> = {
  name: 'register',
  summary: 'clients read, write and compare-and-set a few small values: linearizable',
  begin: createRecord,
  act: async (turn, record) =>
    useRegister(
      turn,
      turn.client.with({ codec: codecs.json<number>() }),
      `register/${Math.floor(turn.number / EACH)}`,
      record,
    ),
  settle: async (client) => void (await client.put('register/last', '0')),
  lines: ({ lines }) => lines,
  check: (record) => checkRecord('linearizable', record, 'cas-register'),
}
