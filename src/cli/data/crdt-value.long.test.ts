/** Tests the commands for available spaces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { skein, startSkein, type CommandResult } from '../cli.testkit.ts'

test('registers, counters, sets and maps of an available space at the command line', async (t) => {
  const cluster = await startCluster(1)
  t.after(async () => cluster.close())
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const run = async (line: string, code = 0): Promise<string> => {
    const ran = await skein([...line.split(' '), ...at])
    assert.equal(ran.code, code, `${line}: ${ran.stderr}`)
    return code === 0 ? ran.stdout : ran.stderr
  }
  await run('space create carts --available --replicas 1')
  assert.match(await run('space list'), /carts +available +1/)
  assert.equal(await run('put theme dark --space carts'), 'OK\n')
  assert.equal(await run('get theme --space carts'), 'theme\ndark\n')
  await run('del theme --space carts')
  await run('get theme --space carts', 2)
  for (const amount of ['3', '-1']) await run(`value add counter views ${amount} --space carts`)
  assert.equal(await run('value get counter views --space carts'), '2\n')
  for (const item of ['pen', 'book', 'pen']) await run(`value add set ann ${item} --space carts`)
  assert.equal(await run('value get set ann --space carts'), 'book\npen\n')
  await run('value delete set ann pen --space carts')
  await run('value put register city Oslo --map ann/profile --space carts')
  assert.equal(
    await run('value get register city --map ann/profile --space carts --json'),
    '{"type":"register","name":"city","map":"ann/profile","value":["Oslo"]}\n',
  )
  assert.match(await run('get a --prefix --space carts', 3), /--prefix is for strong spaces/)
  assert.match(await run('value add counter views many --space carts', 3), /usage/)
  assert.match(await run('watch a --rev 3 --space carts', 3), /--rev is for strong spaces/)
  assert.match(await run('watch a --existing', 3), /--existing and --after are for available spaces/)

  const watching = startSkein(['watch', '', '--prefix', '--existing', '--space', 'carts', ...at])
  await watching.line(/^set ann \+ book$/)
  await watching.line(/^map ann\/profile register city = Oslo$/)
  await run('value delete set ann book --space carts')
  await watching.line(/^set ann - book$/)
  await run('value add counter views 5 --space carts')
  await watching.line(/^counter views = 7$/)
  watching.child.kill('SIGINT')
  assert.deepEqual(await watching.ended(), { code: 0, signal: null })
  assert.match(await run('value get counter views', 3), /--space/)
})

test('with authentication, an available space admits root and users with permission', async (t) => {
  const cluster = await startCluster(1, { bcryptCost: 4 })
  t.after(async () => cluster.close())
  const at = ['--endpoints', cluster.endpoints.join(',')]
  const run = (line: string): Promise<CommandResult> => skein([...line.split(' '), ...at], { input: 'secret\n' })
  const succeed = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await run(line)
    assert.equal(code, 0, `${line}: ${stderr}`)
    return stdout
  }
  await succeed('space create carts --available --replicas 1')
  for (const line of ['user add root', 'user grant root root', 'user add ann']) await succeed(line)
  assert.doesNotMatch(await succeed('auth enable'), /carts/)

  await succeed('value add set ann book --space carts --user root:secret')
  assert.equal(await succeed('value get set ann --space carts --user root:secret'), 'book\n')
  const asAnn = async (line: string, reason: RegExp | undefined): Promise<void> => {
    const { code, stderr } = await run(`${line} --space carts --user ann:secret`)
    assert.equal(code, reason === undefined ? 0 : 1, `${line}: ${stderr}`)
    if (reason !== undefined) assert.match(stderr, reason)
  }
  for (const line of ['value get set ann', 'watch ann']) await asAnn(line, /ann may not read the space carts/)
  await asAnn('value add set ann pen', /ann may not write the space carts\n +Use another .*skein space allow/)
  const asRoot = async (line: string): Promise<string> => succeed(`${line} --user root:secret`)
  assert.equal(await asRoot('space allow carts ann read'), 'ann may read carts.\n')
  assert.equal(await asRoot('space users carts'), 'read ann\n')
  await asAnn('value get set ann', undefined)
  await asAnn('value add set ann pen', /may not write/)
  await asRoot('space allow carts ann readwrite')
  await asAnn('value add set ann pen', undefined)
  assert.equal(await asRoot('space disallow carts ann'), 'ann may no longer use carts.\n')
  await asAnn('value add set ann pen', /may not write/)
  assert.match((await run('value get set ann --space carts')).stderr, /the call names no user/)
  assert.match((await run('space allow carts ann all --user root:secret')).stderr, /read, write, readwrite/)
})
