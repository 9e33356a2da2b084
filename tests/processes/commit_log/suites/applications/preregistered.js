// Decodes the records of preregistered.py, with only the schemas that the registry serves.
const assert = require('node:assert')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

async function main(records) {
  const registry = new SchemaRegistry({ host: process.env.REGISTRY })
  assert.equal(records.length, 10)
  for (const record of records) {
    const decoded = await registry.decode(Buffer.from(record, 'hex'))
    assert.equal(decoded.name, 'tea')
    const { lines } = decoded.order ?? decoded
    if (lines) assert.equal(lines.a.count, 2)
  }
}
main(process.argv.slice(2))
