/** The bugs that tests and scenarios must detect. `skein lab mutants` plants each in a copy of the source. */
import type { Mutant } from '../../src/cli/lab/mutants.ts'
import { APPLICATION_MUTANTS } from './mutants/application.ts'
import { CAUSAL_MUTANTS } from './mutants/causal.ts'
import { CLIENT_MUTANTS } from './mutants/client.ts'
import { CLOCK_MUTANTS } from './mutants/clocks.ts'
import { COPIES_MUTANTS } from './mutants/copies.ts'
import { DEVICE_MUTANTS } from './mutants/devices.ts'
import { FILE_VERSION_MUTANTS } from './mutants/file-versions.ts'
import { MANY_FILES_MUTANTS } from './mutants/files-many.ts'
import { FILES_MUTANTS } from './mutants/files.ts'
import { LAB_MUTANTS } from './mutants/lab.ts'
import { LINKS_MUTANTS } from './mutants/links.ts'
import { LOG_MUTANTS } from './mutants/log.ts'
import { NOTARY_MUTANTS } from './mutants/notary.ts'
import { QUEUE_MUTANTS } from './mutants/queue.ts'
import { RAFT_MUTANTS } from './mutants/raft.ts'
import { RARE_MUTANTS } from './mutants/rare.ts'
import { REPLICA_MUTANTS } from './mutants/replica.ts'
import { RESTORE_MUTANTS } from './mutants/restore.ts'
import { SPACES_MUTANTS } from './mutants/spaces.ts'
import { STORE_MUTANTS } from './mutants/store.ts'
import { USERS_MUTANTS } from './mutants/users.ts'
import { VALUES_MUTANTS } from './mutants/values.ts'
import { WIDE_MUTANTS } from './mutants/wide.ts'

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...CLOCK_MUTANTS,
  ...LOG_MUTANTS,
  ...REPLICA_MUTANTS,
  ...RARE_MUTANTS,
  ...STORE_MUTANTS,
  ...QUEUE_MUTANTS,
  ...LINKS_MUTANTS,
  ...CLIENT_MUTANTS,
  ...SPACES_MUTANTS,
  ...WIDE_MUTANTS,
  ...CAUSAL_MUTANTS,
  ...COPIES_MUTANTS,
  ...DEVICE_MUTANTS,
  ...APPLICATION_MUTANTS,
  ...VALUES_MUTANTS,
  ...LAB_MUTANTS,
  ...USERS_MUTANTS,
  ...FILES_MUTANTS,
  ...MANY_FILES_MUTANTS,
  ...FILE_VERSION_MUTANTS,
  ...NOTARY_MUTANTS,
  ...RESTORE_MUTANTS,
]
