/**
 * Keeps etcd out of the data directory of `skein etcd`. An etcd that is started there, as by `kubeadm upgrade`, would
 * serve an empty store. It exits instead if `member`, the name of its own subdirectory, is a plain file.
 */
import { utf8 } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { UNTIL_WOKEN, type StepDone, type Tasks } from '../../../platform/tasks/index.ts'

const FILE = 'member'
const CONTENT = 'This is a data directory of Skein. This file keeps etcd from starting here with an empty store.\n'

export function placeEtcdGuard({ disk }: World, tasks: Tasks, directory: string): void {
  const step = (ended: StepDone): void =>
    disk.list(directory, (listed) => {
      // An existing entry is the guard, or data that an etcd has left.
      if (!listed.ok || listed.value.includes(FILE)) ended(listed)
      else disk.replace(`${directory}/${FILE}`, [utf8(CONTENT)], ended)
    })
  tasks.begin({ name: 'place-etcd-guard', everyMs: UNTIL_WOKEN, step }).wake()
}
