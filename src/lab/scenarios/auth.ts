/**
 * Authentication and authorization scenario, with calls often forwarded between servers. Under faults it checks
 * privilege escalation (`auth-escalation.ts`), token revocation (`auth-token-revocation.ts`), the identity of forwarded calls
 * (`auth-identities.ts`), overlapping permissions (`auth-overlapping-permissions.ts`), read-only and write-only users
 * (`auth-read-write-only.ts`), and anonymous clients (`auth-anonymous.ts`).
 */
import type { FaultKind } from '../faults/fault.ts'
import { drawPlan } from '../faults/plan.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { callAsRandomUser, checkCallers, openKeepers } from './auth-identities.ts'
import { useRevokedToken } from './auth-token-revocation.ts'
import { checkRestrictedUsers, createRestrictedUsers, callAsRestrictedUser } from './auth-read-write-only.ts'
import { scenarioFrom, type ScenarioTemplate } from './scenario-template.ts'
import { useOverlappingPermissions } from './auth-overlapping-permissions.ts'
import { createSpaceWithRetries } from './space-plan.ts'
import { attemptEscalation } from './auth-escalation.ts'
import { EDITOR, readAnonymously } from './auth-anonymous.ts'
import { createPublicAccessCheck, type PublicAccessCheck } from './s3-public.ts'
import { MACHINES, SPACE_ROOT, type AuthState, TEAM } from './auth-fixtures.ts'

const SHAPE = { servers: 4, clients: 4, durationMs: 6_000 } as const
const REPLICAS = 2
const FIRST_FAULT_MS = 2_500
const GAPS_MS = [300, 1_500] as const
/** No clock jumps, because auth tokens expire after a few minutes on each server's clock. */
const WEIGHTS: Readonly<Partial<Record<FaultKind, number>>> = {
  crash: 2,
  'crash-in-recovery': 1,
  stop: 1,
  pause: 1,
  isolate: 1,
  'cut-pair': 1,
  'reset-connections': 1,
  'reset-clients': 1,
  'slow-links': 1,
  'slow-disk': 1,
  'late-messages': 1,
}

const TEMPLATE: ScenarioTemplate<AuthState & { readonly anonymous: PublicAccessCheck }, readonly [stage: Stage]> = {
  name: 'users',
  summary:
    'four servers whose spaces have users: every server enforces each user’s permissions, also after users change',
  server: { tls: { cert: `sim-cert:${MACHINES}`, requestClientCert: true } },
  begin: (stage) => ({
    stage,
    problems: [],
    refused: { trespass: 0, login: 0, caller: 0, joined: 0, narrow: 0 },
    anonymous: createPublicAccessCheck(stage, { cert: 'sim-cert:' }),
  }),
  async prepare(client, _rights, sleep) {
    await client.users.add('root', 'of default')
    await client.users.grant('root', 'root')
    await client.users.add(EDITOR)
    await client.users.enable()
    await openKeepers(client)
    await createSpaceWithRetries(client, TEAM, { replicas: REPLICAS }, sleep)
    const team = client.space(TEAM)
    await team.users.add('root', SPACE_ROOT.password)
    await team.users.grant('root', 'root')
    await team.users.enable()
    // A trap: if a forwarded call ran under the forwarding server's certificate, it would get root permissions.
    await team.users.add(MACHINES)
    await team.users.grant(MACHINES, 'root')
    await openKeepers(team)
    await createRestrictedUsers(client, sleep)
  },
  async act(turn, rights) {
    const which = turn.fraction(0)
    if (which < 0.25) return attemptEscalation(turn, rights)
    if (which < 0.4) return useOverlappingPermissions(turn, rights)
    if (which < 0.55) return callAsRestrictedUser(turn, rights)
    if (which >= 0.94) return readAnonymously(turn, rights, rights.anonymous)
    return which < 0.7 ? useRevokedToken(turn, rights) : callAsRandomUser(turn, rights)
  },
  async settle(_client, rights, _sleep, servers) {
    await checkCallers(rights, servers)
    await checkRestrictedUsers(rights, servers)
  },
  check: ({ problems, anonymous }) => [...problems, ...anonymous.problems],
  tally: ({ refused, anonymous }) => ({ ...refused, public: anonymous.served() }),
}

const drawn = scenarioFrom(TEMPLATE)

export const USERS: Scenario = {
  ...drawn,
  draw(seed, changes) {
    const workload = { ...SHAPE, ...changes }
    const { servers, durationMs } = workload
    const times = { fromMs: FIRST_FAULT_MS, untilMs: durationMs, gapsMs: GAPS_MS }
    return { seed, plan: drawPlan({ seed, servers, ...times, weights: WEIGHTS }), workload }
  },
}
