/*
 * make peers: a Flink job that sends the changes of one table to one topic, exactly once, in a cluster within this JVM.
 *
 * Its argument is a file of properties. Those that begin with "flink.", "debezium." and "producer." are passed on
 * without this prefix, so that peers.py has all the tuning.
 */
import java.io.FileReader;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.cdc.connectors.base.options.StartupOptions;
import org.apache.flink.cdc.connectors.postgres.source.PostgresSourceBuilder;
import org.apache.flink.cdc.connectors.postgres.source.PostgresSourceBuilder.PostgresIncrementalSource;
import org.apache.flink.cdc.debezium.JsonDebeziumDeserializationSchema;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class Job {
    private static final Properties all = new Properties();

    private static Properties section(String prefix) {
        Properties found = new Properties();
        for (String name : all.stringPropertyNames()) {
            if (name.startsWith(prefix)) {
                found.setProperty(name.substring(prefix.length()), all.getProperty(name));
            }
        }
        return found;
    }

    private static PostgresIncrementalSource<String> source() {
        PostgresSourceBuilder<String> builder = PostgresIncrementalSource.builder();
        builder.hostname("127.0.0.1").port(Integer.parseInt(System.getenv("PGPORT")));
        builder.username(System.getenv("PGUSER")).password("unused").database(System.getenv("PGDATABASE"));
        builder.schemaList("public").tableList(all.getProperty("table"));
        builder.decodingPluginName("pgoutput").slotName(all.getProperty("slot"));
        // It begins at the slot's position, without a snapshot.
        builder.startupOptions(StartupOptions.committed());
        builder.debeziumProperties(section("debezium.")).deserializer(new JsonDebeziumDeserializationSchema());
        return builder.build();
    }

    private static KafkaSink<String> sink() {
        KafkaRecordSerializationSchema<String> records = KafkaRecordSerializationSchema.builder()
            .setTopic(all.getProperty("topic")).setValueSerializationSchema(new SimpleStringSchema()).build();
        return KafkaSink.<String>builder().setRecordSerializer(records).setKafkaProducerConfig(section("producer."))
            .setTransactionalIdPrefix(all.getProperty("slot")).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .build();
    }

    public static void main(String[] arguments) throws Exception {
        try (FileReader file = new FileReader(arguments[0])) {
            all.load(file);
        }
        StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(1,
            ConfigurationUtils.createConfiguration(section("flink.")));
        flink.fromSource(source(), WatermarkStrategy.noWatermarks(), "changes").sinkTo(sink());
        flink.execute();
    }
}
