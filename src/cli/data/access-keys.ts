/** `skein access-key`: manages S3 credentials. */
import type { Client } from '../../client/index.ts'
import type { CommandSession } from '../client-session.ts'
import { commandName } from '../command-name.ts'
import { refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import { table } from '../table.ts'
import { dateOf } from './bucket.ts'

export async function createAccessKey(
  client: Client,
  { endpoints, options }: CommandSession,
  user: string,
  output: Output,
): Promise<void> {
  const key = await client.accessKeys.create(user === '' ? {} : { user })
  const urls = endpoints.addresses.map((address) => `${options.tls === undefined ? 'http' : 'https'}://${address}`)
  if (output.json) output.object({ ...key, endpoints: urls })
  else for (const line of describeKeyUsage(key, urls)) output.print(line)
}

export async function deleteAccessKey(client: Client, id: string, output: Output): Promise<void> {
  const keys = await client.accessKeys.list()
  if (!keys.some((key) => key.id === id))
    refuse('not-found', `there is no access key ${JSON.stringify(id)}`, `See all: ${commandName()} access-key list`)
  await client.accessKeys.revoke(id)
  if (output.json) output.object({ event: 'revoked', id })
  else output.print(`${id} is revoked.`)
}

export async function listAccessKeys(client: Client, output: Output): Promise<void> {
  const keys = await client.accessKeys.list()
  if (output.json) return output.object({ accessKeys: keys })
  const rows = keys.map(({ id, createdMs, user = '' }) => ({
    cells: [{ text: id }, { text: dateOf(createdMs) }, { text: user }],
  }))
  const columns = [
    { title: 'ACCESS KEY', leaveOut: 0 },
    { title: 'CREATED', leaveOut: 1 },
    { title: 'USER', leaveOut: 0 },
  ]
  for (const line of table(output, columns, rows)) output.print(line)
}

/** Formats an access key as the environment variables of the AWS CLI and SDKs, and as an rclone command. */
function describeKeyUsage(
  { id, secret }: { readonly id: string; readonly secret: string },
  urls: readonly string[],
): string[] {
  const [url = ''] = urls
  return [
    `export AWS_ACCESS_KEY_ID=${id}`,
    `export AWS_SECRET_ACCESS_KEY=${secret}`,
    `export AWS_ENDPOINT_URL=${url}`,
    'export AWS_REGION=us-east-1',
    '',
    'The secret is not shown again. Every server serves all buckets. For rclone:',
    `  rclone config create skein s3 provider=Other endpoint=${url} access_key_id=${id} secret_access_key=${secret}`,
  ]
}
