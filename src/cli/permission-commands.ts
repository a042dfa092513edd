/** The verbs `users`, `allow` and `disallow`, which manage the permissions of a space or a bucket. */
import type { Client } from '../client/index.ts'
import { withClient } from './client-session.ts'
import { EXIT, usage } from './exit.ts'
import type { Verb } from './noun.ts'
import type { Output } from './output.ts'
import { permissionText } from './permission-text.ts'

/** A space or a bucket, with the client methods that manage its permissions. */
type PermissionTarget<Right extends string> = {
  readonly kind: 'space' | 'bucket'
  readonly name: string
  readonly permissions: readonly Right[]
  readonly calls: {
    users(name: string): Promise<readonly { readonly name: string; readonly right: string }[]>
    allow(name: string, user: string, right: Right): Promise<void>
    disallow(name: string, user: string): Promise<void>
  }
}

export function permissionVerbs<Right extends string>(
  kind: PermissionTarget<Right>['kind'],
  permissions: readonly Right[],
  callsOf: (client: Client) => PermissionTarget<Right>['calls'],
): Readonly<Record<'users' | 'allow' | 'disallow', Verb>> {
  const verb = (form: 'users' | 'allow' | 'disallow', parameters: string, summary: string): Verb => ({
    name: form,
    summary,
    usage: parameters,
    run: async ([name = '', user = '', word = ''], parsed, output) =>
      withClient(parsed, async (client) => {
        await managePermissions(form, { kind, name, permissions, calls: callsOf(client) }, [user, word], output)
        return EXIT.ok
      }),
  })
  return {
    users: verb('users', 'NAME', `list the users who may use a ${kind}`),
    allow: verb('allow', `NAME USER ${permissions.join('|')}`, `let a user use a ${kind}`),
    disallow: verb('disallow', 'NAME USER', `revoke a user’s permission for a ${kind}`),
  }
}

async function managePermissions<Right extends string>(
  form: 'users' | 'allow' | 'disallow',
  { kind, name, permissions, calls }: PermissionTarget<Right>,
  [user, word]: readonly [string, string],
  output: Output,
): Promise<void> {
  if (form === 'users') {
    const users = await calls.users(name)
    if (output.json) return output.object({ [kind]: name, users })
    for (const user of users) output.print(`${user.right} ${user.name}`)
    return undefined
  }
  if (form === 'disallow') {
    await calls.disallow(name, user)
    if (output.json) return output.object({ [kind]: name, user })
    return output.print(`${user} may no longer use ${name}.`)
  }
  const permission = permissions.find((candidate) => candidate === word)
  if (permission === undefined)
    return usage(`a permission must be one of ${permissions.join(', ')}, not ${JSON.stringify(word)}`)
  await calls.allow(name, user, permission)
  if (output.json) return output.object({ [kind]: name, user, right: permission })
  return output.print(`${user} may ${permissionText(permission)} ${name}.`)
}
