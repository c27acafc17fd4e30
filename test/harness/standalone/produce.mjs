// Usage: node produce.mjs FORMAT COUNT
// Fills the queue orders. Every fifth message resends an earlier order, with a new
// MessageId and timestamp. The format json alternates between kinds of body.
import { randomUUID } from "node:crypto";
import { gzipSync } from "node:zlib";
import { ServiceBusClient } from "@azure/service-bus";

const type = "OrderPlaced";
const formats = {
  json(data, _id, _time, n) {
    const text = JSON.stringify(data);
    const properties = { subject: type, messageId: randomUUID() };
    return [
      { subject: type, body: data },
      { subject: type, body: text },
      { subject: type, body: gzipSync(text) },
      { properties, bodyType: "value", body: data },
      { properties, bodyType: "value", body: text },
      { subject: type, body: Buffer.from(text, "utf16le") },
    ][n % 6];
  },
  cloudevents(data, id, time, n) {
    const attributes = { specversion: "1.0", source: "/shop", id, type, time };
    if (n % 2) return { contentType: "application/cloudevents+json", body: { ...attributes, data } };
    const properties = Object.entries(attributes).map(([name, value]) => [`cloudEvents_${name}`, value]);
    return { contentType: "application/json", applicationProperties: Object.fromEntries(properties), body: data };
  },
  eventgrid: (data, id, eventTime) => ({
    body: { topic: "/topics/shop", subject: "orders", id, eventType: type, eventTime, data, dataVersion: "1", metadataVersion: "1" },
  }),
  masstransit: (message, messageId, sentTime) => ({
    contentType: "application/vnd.masstransit+json",
    body: { messageId, messageType: ["urn:message:Shop:RushOrderPlaced", `urn:message:Shop:${type}`], message, sentTime, headers: {} },
  }),
  nservicebus: (data, id, _time, n) => ({
    applicationProperties: { "NServiceBus.MessageId": id, "NServiceBus.EnclosedMessageTypes": `Shop.${type}, Shop, Version=1.0.${n}.0` },
    body: Buffer.from(`\ufeff${JSON.stringify({ OrderId: data.orderId })}`),
  }),
};

const [format, count] = process.argv.slice(2);
const ids = [];
const messages = Array.from({ length: Number(count) }, (_, n) => {
  if (n % 5 < 4) ids.push(randomUUID());
  const order = n % 10 === 9 ? ids.length >> 1 : ids.length - 1; // resend an old order and the latest order alternately
  const time = new Date(Date.now() + n).toISOString();
  return { messageId: randomUUID(), ...formats[format]({ orderId: `order-${order}` }, ids[order], time, n) };
});

const client = new ServiceBusClient(process.env.SERVICEBUS_CONNECTION_STRING);
const sender = client.createSender("orders");
while (messages.length > 0) await sender.sendMessages(messages.splice(0, 100));
await client.close();
