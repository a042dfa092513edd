/**
 * Appends proposals to the leader's log. Data is refused if too many bytes are uncommitted, and a membership change if
 * the last one is not committed yet.
 */
import { err, failure, ok, type Failure, type LogIndex, type Result, type Term } from '../platform/base/index.ts'
import { appendConfig, appendData } from './commit.ts'
import { enterChange, isJoint, leaveJointConfig } from './config.ts'
import type { Core } from './core.ts'
import { ENTRY_OVERHEAD_BYTES } from './log-tail.ts'
import type { Config, ConfigChange } from './types.ts'

export type Proposed = { readonly firstIndex: LogIndex; readonly term: Term }

export function notLeader({ leader }: Core): Failure {
  return leader === undefined
    ? failure('not-leader', 'this server is not the leader, and knows no leader')
    : failure('not-leader', `this server is not the leader: member ${leader.toString(16)} is`, { leader })
}

function refusal(core: Core): Failure | undefined {
  if (core.role !== 'leader') return notLeader(core)
  if (core.transfer === undefined) return undefined
  return failure(
    'transfer-in-progress',
    `cannot propose: leadership is being transferred to member ${core.transfer.to.toString(16)}`,
  )
}

export function propose(core: Core, data: readonly Uint8Array[]): Result<Proposed> {
  const refused = refusal(core)
  if (refused !== undefined) return err(refused)
  let sizeBytes = 0
  for (const payload of data) sizeBytes += payload.length + ENTRY_OVERHEAD_BYTES
  const { uncommittedBytes, options, term } = core
  if (uncommittedBytes > 0 && uncommittedBytes + sizeBytes > options.maxUncommittedBytes) {
    return err(
      failure(
        'too-many-requests',
        `${uncommittedBytes} bytes wait for agreement or for the leader's disk, the limit is ${options.maxUncommittedBytes}`,
      ),
    )
  }
  const firstIndex = appendData(core, data)
  core.uncommitted.push({ last: core.log.lastIndex, sizeBytes })
  core.uncommittedBytes += sizeBytes
  core.proposedBytes += sizeBytes
  return ok({ firstIndex, term })
}

/** Maximum size of the opaque context stored with a membership change. It counts towards no other limit. */
const MAX_CONTEXT_BYTES = 65_536

export function changeConfig(core: Core, change: ConfigChange, context?: Uint8Array): Result<Proposed> {
  if (context !== undefined && context.length > MAX_CONTEXT_BYTES)
    return err(
      failure(
        'request-too-large',
        `the membership change has ${context.length} bytes, the limit is ${MAX_CONTEXT_BYTES}`,
      ),
    )
  return proposeConfig(core, (config) => enterChange(config, change), context)
}

export function leaveJoint(core: Core): Result<Proposed> {
  return proposeConfig(core, (config) =>
    isJoint(config)
      ? ok(leaveJointConfig(config))
      : err(failure('config-change-refused', 'cannot leave the joint configuration: the group is not in one')),
  )
}

function proposeConfig(
  core: Core,
  makeConfig: (config: Config) => Result<Config>,
  context?: Uint8Array,
): Result<Proposed> {
  const refused = refusal(core)
  if (refused !== undefined) return err(refused)
  const { log, term } = core
  if (log.configIndex > core.commit) {
    return err(failure('config-change-refused', 'the last membership change is not committed yet'))
  }
  // A leader must commit in its term before changing membership, or single-server changes of two leaders could have
  // disjoint majorities (the erratum of 2015 to dissertation 4.1).
  if (log.termAt(core.commit) !== term) {
    return err(
      failure(
        'config-change-refused',
        'cannot change the membership: this leader has not committed anything in its term yet',
      ),
    )
  }
  const config = makeConfig(log.config)
  if (!config.ok) return config
  return ok({ firstIndex: appendConfig(core, config.value, context), term })
}
